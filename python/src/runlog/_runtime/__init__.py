"""How the user's code runs in asyncio tasks and threads."""
