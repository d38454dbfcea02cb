"""Values that JSON lacks: dataclasses, pydantic models, dates, enums and bytes."""
