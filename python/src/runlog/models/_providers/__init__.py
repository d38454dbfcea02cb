"""The APIs of OpenAI, Anthropic and Gemini. Each implements the interface in `_api_format.py`."""
