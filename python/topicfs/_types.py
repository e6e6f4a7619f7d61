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
    pa.binary(): "binary",
    pa.large_binary(): "binary",
    pa.date32(): "date",
}
_UNITS = {"ms": "millis", "us": "micros", "ns": "nanos"}


def to_json(of: pa.Schema | pa.DataType) -> object:
    """Raises TypeError for a type that no column of topicfs has."""
    match of:
        case pa.Schema() | pa.StructType():
            return {"struct": [[field.name, to_json(field.type)] for field in of]}
        case pa.MapType():
            return {"map": [to_json(of.key_type), to_json(of.item_type)]}
        case pa.ListType() | pa.LargeListType():
            return {"list": to_json(of.value_type)}
        case pa.Decimal128Type() | pa.Decimal256Type():
            return {"decimal": {"precision": of.precision, "scale": of.scale}}
        case pa.TimestampType() if of.unit in _UNITS:
            return {"timestamp" if of.tz else "local_timestamp": _UNITS[of.unit]}
        case pa.Time32Type() | pa.Time64Type() if of.unit in _UNITS:
            return {"time": _UNITS[of.unit]}
        case pa.DurationType() if of.unit in _UNITS:
            return {"duration": _UNITS[of.unit]}
        case pa.DataType() if of in _NAMES:
            return _NAMES[of]
    raise TypeError(f"topicfs has no column of the type {of}")
