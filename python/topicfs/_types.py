"""Writes Arrow's types as the JSON that `topicfs cat --types` takes."""

import pyarrow as pa

_NAMES = {
    pa.bool_(): "boolean",
    pa.int8(): "int8",
    pa.int16(): "int16",
    pa.int32(): "int32",
    pa.int64(): "int64",
    pa.uint8(): "uint8",
    pa.uint16(): "uint16",
    pa.uint32(): "uint32",
    pa.uint64(): "uint64",
    pa.float32(): "float32",
    pa.float64(): "float64",
    pa.string(): "text",
    pa.large_string(): "text",
    pa.string_view(): "text",
    pa.null(): "text",
    pa.binary(): "binary",
    pa.binary_view(): "binary",
    pa.large_binary(): "binary",
    pa.date32(): "date",
}
_NEAREST: dict[pa.DataType, str] = {pa.float16(): "pa.float32()", pa.date64(): "pa.date32()"}
_UNITS = {"s": "seconds", "ms": "millis", "us": "micros", "ns": "nanos"}


def to_json(of: pa.Schema | pa.DataType) -> object:
    """Raises TypeError for a type that no column of topicfs has."""
    match of:
        case pa.Schema() | pa.StructType():
            return {"struct": [[field.name, to_json(field.type)] for field in of]}
        case pa.MapType():
            return {"map": [to_json(of.key_type), to_json(of.item_type)]}
        case pa.ListType() | pa.LargeListType() | pa.FixedSizeListType() | pa.ListViewType() | pa.LargeListViewType():
            return {"list": to_json(of.value_type)}
        case pa.DictionaryType():
            return to_json(of.value_type)
        case pa.DataType() if pa.types.is_decimal(of):
            return {"decimal": {"precision": of.precision, "scale": of.scale}}
        case pa.TimestampType():
            return {"timestamp" if of.tz else "local_timestamp": _UNITS[of.unit]}
        case pa.Time32Type() | pa.Time64Type():
            return {"time": _UNITS[of.unit]}
        case pa.DurationType():
            return {"duration": _UNITS[of.unit]}
        case pa.DataType() if of in _NAMES:
            return _NAMES[of]
        case pa.DataType():
            nearest = _NEAREST.get(of, "pa.string() or pa.binary()")
            raise TypeError(f"topicfs has no column of the type {of}; use {nearest}")
    raise TypeError(f"expected a type of pyarrow, such as pa.schema(...) or frame.to_arrow().schema of Polars, not {of!r}")
