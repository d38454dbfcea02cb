"""Rebuilds the HTTP response for the provider's SDK from the reply that a step has stored (see `StoredReply`).

Every host does that, also the one that has fetched the reply. So a replay gives the SDK the same response.
"""

import copy
import json
from typing import Any

from .._api_types import JsonObject
from ._api_format import ApiFormat
from ._failures import SdkResponse
from ._providers._provider_json import objects_in
from ._reply_record import StoredReply
from ._request_recognition import ModelRequest
from ._stream_packing import unpack_frames


def response_of(request: ModelRequest, stored: StoredReply) -> SdkResponse:
    """Returns a response with JSON or with server-sent events."""
    api_format = request.new_reader()
    stored = copy.deepcopy(stored)  # `set_echoed_fields` changes it
    frames = _stream_of(stored, api_format)
    # Some replies repeat fields of their request. These "echoed" fields are not stored, so take them from the request.
    responses = [stored.get("body"), *(frame.get("response") for frame in frames)]
    set_echoed_fields(responses, stored.get("echoed", []), request.body)
    # All JSON here is ASCII, because the SDK of Google would split a line at U+2028.
    # Gemini can ask for the frames of a stream as one JSON array.
    if "body" in stored or request.wants_array:
        content_type = "application/json"
        text = json.dumps(stored.get("body", frames))
    else:
        content_type = "text/event-stream; charset=utf-8"
        text = _encode_events(frames, api_format)
    return SdkResponse(200, stored["headers"] | {"content-type": content_type}, text.encode())


def set_echoed_fields(responses: list[Any], names: list[str], values: JsonObject) -> None:
    """Sets the fields that responses repeat from their request. A field that `values` lacks becomes None."""
    for response in objects_in(responses):
        response |= {name: values.get(name) for name in names if name in response}


def _stream_of(stored: StoredReply, api_format: ApiFormat) -> list[JsonObject]:
    """Returns the original events of the stream if they are stored, and otherwise generates them."""
    merged_frames = stored.get("frames")
    if not merged_frames:
        return []
    # `frames` has the stream with its deltas merged. `sent` has the original frames in a compressed form.
    if packed_frames := stored.get("sent"):
        return unpack_frames(packed_frames, merged_frames)
    return [*api_format.generate_stream(merged_frames)]


def _encode_events(frames: list[JsonObject], api_format: ApiFormat) -> str:
    lines = []
    for frame in frames:
        if api_format.has_event_names and "type" in frame:
            lines.append(f"event: {frame['type']}\n")
        lines.append(f"data: {json.dumps(frame)}\n\n")
    if api_format.end_marker:
        lines.append(f"data: {api_format.end_marker}\n\n")
    return "".join(lines)
