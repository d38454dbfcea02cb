"""What step records say, and the order that they give a later host."""
