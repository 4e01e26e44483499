"""Writes ONNX models without the onnx package."""


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def message(*fields):
    """A protobuf message of (number, value) pairs."""
    encoded = b""
    for number, content in fields:
        data = content.encode() if isinstance(content, str) else content
        encoded += varint(number << 3) + varint(data) if isinstance(data, int) else varint(number << 3 | 2) + varint(len(data)) + data
    return encoded
