"""Checks Ed25519 signatures (RFC 8032, section 5.1.7).

The standard library lacks this, and a compiled dependency would have to fit the platform of each serverless function.
All inputs are public, so the time of a check gives nothing away.
"""

import hashlib

_P = 2**255 - 19
_ORDER = 2**252 + 27742317777372353535851937790883648493
_D = -121665 * pow(121666, -1, _P) % _P
_BASE = bytes.fromhex("58" + "66" * 31)

_Point = tuple[int, int]


def is_signed(message: bytes, signature: bytes, key: bytes) -> bool:
    """Returns whether the owner of a public key has signed the message."""
    if len(signature) != 64 or len(key) != 32:
        return False
    base, owner, nonce, proof = _decoded(_BASE), _decoded(key), _decoded(signature[:32]), _number(signature[32:])
    if base is None or owner is None or nonce is None or proof >= _ORDER:
        return False
    challenge = _number(hashlib.sha512(signature[:32] + key + message).digest()) % _ORDER
    return _times(proof, base) == _sum(nonce, _times(challenge, owner))


def _number(data: bytes) -> int:
    return int.from_bytes(data, "little")


def _decoded(data: bytes) -> _Point | None:
    is_odd, y = divmod(_number(data), 2**255)
    square = (y * y - 1) * pow(_D * y * y + 1, -1, _P) % _P
    root = pow(square, (_P + 3) // 8, _P)
    for x in (root, root * pow(2, (_P - 1) // 4, _P) % _P):
        if x * x % _P == square and y < _P and (x or not is_odd):
            return (x if x % 2 == is_odd else _P - x), y
    return None


def _sum(a: _Point, b: _Point) -> _Point:
    (x1, y1), (x2, y2) = a, b
    product = _D * x1 * x2 * y1 * y2 % _P
    inverse = pow(1 - product * product, -1, _P)  # of both denominators
    return (x1 * y2 + x2 * y1) * (1 - product) * inverse % _P, (y1 * y2 + x1 * x2) * (1 + product) * inverse % _P


def _times(factor: int, point: _Point) -> _Point:
    result = (0, 1)
    for bit in f"{factor:b}":
        result = _sum(result, result)
        if bit == "1":
            result = _sum(result, point)
    return result
