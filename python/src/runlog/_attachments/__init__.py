"""The parts of `_rejected_attachments.py`, which keeps the attachments that a model has rejected out of prompts."""
