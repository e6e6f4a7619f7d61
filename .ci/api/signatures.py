"""Prints the types and signatures in rustdoc's JSON, without what no caller can rely on, such as the names of arguments."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

Json = dict[str, Any]


def tagged(value: Json | str) -> tuple[str, Any]:
    """Returns the variant and the content of one of rustdoc's enums."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def angled(parts: Iterable[str]) -> str:
    text = ", ".join(parts)
    return f"<{text}>" if text else ""


@dataclass(frozen=True)
class Printer:
    name_of: Callable[[int], str]
    """Gives the path of the item with this id."""
    own_type: str | None = None
    """Is printed as `Self`, so that both spellings are the same signature."""

    def function(self, name: str, function: Json) -> str:
        header = function["header"]
        qualifiers = "".join(f"{word} " for word in ("async", "unsafe") if header[f"is_{word}"])
        generics = function.get("generics", {"params": [], "where_predicates": []})
        inputs = [("self: " if argument == "self" else "") + self.type(type_) for argument, type_ in function["sig"]["inputs"]]
        call = self.call(inputs, function["sig"]["output"])
        return f"{qualifiers}fn {name}{self.parameters(generics)}{call}{self.where(generics)}"

    def call(self, inputs: Iterable[str], output: Json | None) -> str:
        return f"({', '.join(inputs)})" + (f" -> {self.type(output)}" if output else "")

    def type(self, type_: Json) -> str:
        kind, inner = tagged(type_)
        match kind:
            case "generic" | "primitive":
                return str(inner)
            case "resolved_path":
                path = self.path(inner)
                return "Self" if path == self.own_type else path
            case "borrowed_ref":
                lifetime = f"{inner['lifetime']} " if inner["lifetime"] else ""
                return f"&{lifetime}{'mut ' if inner['is_mutable'] else ''}{self.type(inner['type'])}"
            case "raw_pointer":
                return f"*{'mut' if inner['is_mutable'] else 'const'} {self.type(inner['type'])}"
            case "tuple":
                return f"({', '.join(map(self.type, inner))})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "dyn_trait":
                traits = [self.path(one["trait"]) for one in inner["traits"]]
                return "dyn " + " + ".join(filter(None, [*traits, inner["lifetime"]]))
            case "function_pointer":
                return self.function("", inner)
            case "qualified_path":
                return f"<{self.type(inner['self_type'])}>::{inner['name']}{self.arguments(inner['args'])}"
        raise ValueError(f"unknown kind of type: {type_}")

    def path(self, path: Json) -> str:
        return self.name_of(path["id"]) + self.arguments(path["args"])

    def arguments(self, arguments: Json | None) -> str:
        if arguments is None:
            return ""
        kind, inner = tagged(arguments)
        if kind == "parenthesized":
            return self.call(map(self.type, inner["inputs"]), inner["output"])
        return angled([*map(self.term, inner["args"]), *map(self.constraint, inner["constraints"])])

    def term(self, term: Json) -> str:
        kind, inner = tagged(term)
        if kind == "type":
            return self.type(inner)
        return str(inner if kind in ("lifetime", "param") else inner["expr"])

    def constraint(self, constraint: Json) -> str:
        kind, inner = tagged(constraint["binding"])
        if kind == "equality":
            return f"{constraint['name']} = {self.term(inner)}"
        return self.bounded(constraint["name"], inner)

    def bounded(self, name: str, bounds: list[Json]) -> str:
        return f"{name}: {self.bounds(bounds)}" if bounds else name

    def bounds(self, bounds: list[Json]) -> str:
        return " + ".join(sorted(map(self.bound, bounds)))

    def bound(self, bound: Json) -> str:
        kind, inner = tagged(bound)
        if kind == "trait_bound":
            return ("?" if inner["modifier"] == "maybe" else "") + self.path(inner["trait"])
        return f"use<{', '.join(map(self.term, inner))}>" if kind == "use" else str(inner)

    def generics(self, generics: Json) -> str:
        return self.parameters(generics) + self.where(generics)

    def parameters(self, generics: Json) -> str:
        # rustdoc repeats each `impl Trait` argument as a synthetic parameter.
        return angled(self.parameter(one) for one in generics["params"] if not one["kind"].get("type", {}).get("is_synthetic"))

    def parameter(self, parameter: Json) -> str:
        kind, inner = tagged(parameter["kind"])
        if kind == "lifetime":
            return ": ".join([parameter["name"], *inner["outlives"]])
        if kind == "const":
            default = f" = {inner['default']}" if inner["default"] else ""
            return f"const {parameter['name']}: {self.type(inner['type'])}{default}"
        default = f" = {self.type(inner['default'])}" if inner["default"] else ""
        return self.bounded(parameter["name"], inner["bounds"]) + default

    def where(self, generics: Json) -> str:
        predicates = sorted(map(self.predicate, generics["where_predicates"]))
        return f" where {', '.join(predicates)}" if predicates else ""

    def predicate(self, predicate: Json) -> str:
        kind, inner = tagged(predicate)
        if kind == "lifetime_predicate":
            return ": ".join([inner["lifetime"], *inner["outlives"]])
        return self.bounded(self.type(inner["type"]), inner["bounds"])
