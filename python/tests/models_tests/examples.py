"""The Python examples of the guide to models."""

import re

from cluster import REPOSITORY

_GUIDE = (REPOSITORY / "docs/howto/models.md").read_text()
OWN_LOOP, PYDANTIC_AI = re.findall(r"```python\n(.*?)```", _GUIDE, re.DOTALL)
