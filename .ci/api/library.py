"""Lists what programs can rely on in one version of the library, from rustdoc's JSON.

A *fact* is a path and one statement about it, such as a method's signature. A later version is compatible if it has all
facts of an earlier one. So "this enum has only these variants" is a fact too.

An item may have several paths, and may move. Facts use its shortest path, and `Library.translate` brings the facts of
another version to the paths of this one.
"""

import json
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from signatures import Json, Printer, tagged

Fact = tuple[str, str]

# The statement that a path can be imported.
PUBLIC = "pub"
# Stands for the module of a type that signatures use, but that no program can import.
UNNAMED = "topicfs::_"
# Stable Rust can't name these traits.
UNSTABLE_TRAITS = {"Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"}
# A private lock takes these away from each type around it. They are promised only for the types in the crate's root.
UNWIND_FACT = re.compile(r"impl.* (Ref)?UnwindSafe\b")
# `zerocopy` derives these traits for its own use.
DERIVED_INTERNALS = {"HasField", "HasTag", "KnownLayout", "ProjectField"}
# The standard library has several items with each of these names.
AMBIGUOUS_NAMES = {"Entry", "Error", "IntoIter", "Iter", "Ordering", "Result", "Write"}


class Library:
    def __init__(self, description: Path) -> None:
        self.crate: Json = json.loads(description.read_text())
        self.index: dict[int, Json] = {int(id_): item for id_, item in self.crate["index"].items()}
        self.exports = list(self.exports_of(self.crate["root"], "topicfs"))
        self.names: dict[int, str] = {}
        for path, id_ in sorted(self.exports, key=lambda export: (export[0].count("::"), export[0])):
            if id_ in self.index:
                self.names.setdefault(id_, path)
        self.facts = self.list_facts()

    def list_facts(self) -> set[Fact]:
        facts = {(path, PUBLIC) for path, _ in self.exports}
        for path, id_ in self.exports:
            if path != self.name_of(id_) and not self.is_module(id_):
                facts.add((path, f"= {self.name_of(id_)}"))
        described: set[int] = set()
        # A signature may lead to a type without a public path, whose members programs can still use.
        while pending := self.names.keys() - described:
            described |= pending
            facts.update((self.names[id_], statement) for id_ in pending for statement in self.describe(self.index[id_]))
        return {(path, statement) for path, statement in facts if path.count("::") == 1 or not UNWIND_FACT.match(statement)}

    def translate(self, facts: Iterable[Fact]) -> set[Fact]:
        """Names each item in the facts of another version as this version does."""
        names = {path: self.name_of(id_) for path, id_ in self.exports if not self.is_module(id_)}
        # A type that had no public path may have one now.
        unnamed = {f"{UNNAMED}::{self.index[id_]['name']}": name for id_, name in self.names.items()}
        names |= {old: name for old, name in unnamed.items() if old not in self.names.values()}

        def rename(text: str) -> str:
            return re.sub(r"\btopicfs(::\w+)+", lambda path: names.get(path[0], path[0]), text)

        translated = set()
        for path, statement in facts:
            is_about_path = statement == PUBLIC or statement.startswith("= ")
            if rename(statement) != f"= {path}":
                translated.add((path if is_about_path else rename(path), rename(statement)))
        return translated

    def is_module(self, id_: int) -> bool:
        return id_ in self.index and "module" in self.index[id_]["inner"]

    def exports_of(self, parent: int, prefix: str) -> Iterator[tuple[str, int]]:
        _, inner = tagged(self.index[parent]["inner"])
        for id_ in inner.get("items", inner.get("variants")):
            item = self.index[id_]
            if not is_public(item):
                continue
            export = item["inner"].get("use", item)
            if export.get("is_glob"):
                yield from self.exports_of(export["id"], prefix)
                continue
            path = f"{prefix}::{export['name']}"
            yield path, export["id"]
            if self.is_module(export["id"]):
                yield from self.exports_of(export["id"], path)

    def name_of(self, id_: int) -> str:
        if id_ in self.index and self.index[id_]["crate_id"] == 0:
            return self.names.setdefault(id_, f"{UNNAMED}::{self.index[id_]['name']}")
        # The path between a crate and its item is often private, and changes with the crate's version.
        path: list[str] = self.crate["paths"][str(id_)]["path"]
        if path[0] not in ("alloc", "core", "std"):
            return f"{path[0]}::{path[-1]}"
        return f"{path[1]}::{path[-1]}" if path[-1] in AMBIGUOUS_NAMES else path[-1]

    def describe(self, item: Json) -> Iterator[str]:
        printer = Printer(self.name_of)
        kind, inner = tagged(item["inner"])
        match kind:
            case "module":
                pass
            case "struct":
                yield f"struct{printer.generics(inner['generics'])}"
                yield from self.fields(item)
                yield from self.implementations(item["id"], inner["impls"])
            case "enum":
                yield f"enum{printer.generics(inner['generics'])}"
                yield from self.variants(item)
                yield from self.implementations(item["id"], inner["impls"])
            case "trait":
                yield from self.trait(inner)
            case _:
                # The path already has the name, which a re-export may change.
                yield from member(printer, item | {"name": "_"})

    def variants(self, enum: Json) -> Iterator[str]:
        variants = [self.index[id_] for id_ in enum["inner"]["enum"]["variants"]]
        if "non_exhaustive" not in enum["attrs"]:
            yield f"only the variants {', '.join(sorted(variant['name'] for variant in variants))}"
        if all(variant["inner"]["variant"]["kind"] == "plain" for variant in variants):
            yield from discriminants(variants)
        for variant in variants:
            yield f"variant {variant['name']}"
            yield from (f"variant {variant['name']}: {statement}" for statement in self.fields(variant))

    def fields(self, item: Json) -> Iterator[str]:
        """Describes the fields of a struct or a variant."""
        shape, inner = tagged(tagged(item["inner"])[1]["kind"])
        ids = inner["fields"] if isinstance(inner, dict) else inner or []
        fields = [self.index[id_] for id_ in ids]
        for field in filter(is_public, fields):
            yield f"field {field['name']}: {Printer(self.name_of).type(field['inner']['struct_field'])}"
        if not all(map(is_public, fields)) or "non_exhaustive" in item["attrs"]:
            return
        names = ", ".join(sorted(field["name"] for field in fields))
        if inner is None:
            yield "no fields"
        else:
            yield f"only the fields ({names})" if shape == "tuple" else f"only the fields {{{names}}}"

    def trait(self, trait: Json) -> Iterator[str]:
        printer = Printer(self.name_of)
        keyword = "unsafe trait" if trait["is_unsafe"] else "trait"
        yield printer.bounded(keyword + printer.generics(trait["generics"]), trait["bounds"])
        if trait["is_dyn_compatible"]:
            yield "dyn compatible"
        items = [self.index[id_] for id_ in trait["items"]]
        yield f"requires only {{{', '.join(sorted(item['name'] for item in items if not has_default(item)))}}}"
        for item in items:
            yield from member(printer, item)
        for id_ in trait["implementations"]:
            block = self.index[id_]["inner"]["impl"]
            if self.is_promised(block):
                yield f"impl{printer.generics(block['generics'])} for {printer.type(block['for'])}"

    def implementations(self, owner: int, ids: list[int]) -> Iterator[str]:
        blocks = (self.index[id_]["inner"]["impl"] for id_ in ids)
        for block in filter(self.is_promised, blocks):
            yield from self.implementation(owner, block)

    def is_promised(self, block: Json) -> bool:
        """Whether programs can use an `impl` block. A blanket implementation follows from other facts."""
        if block["blanket_impl"] or block["is_negative"]:
            return False
        if block["trait"] and block["trait"]["path"] in UNSTABLE_TRAITS | DERIVED_INTERNALS:
            return False
        mentioned = map(int, re.findall(r'"id": (\d+)', json.dumps([block["trait"], block["for"]])))
        # A type that is defined within a function has neither an entry nor a path.
        return all(is_public(self.index[id_]) if id_ in self.index else str(id_) in self.crate["paths"] for id_ in mentioned)

    def implementation(self, owner: int, block: Json) -> Iterator[str]:
        own_type = Printer(self.name_of).type(block["for"])
        printer = Printer(self.name_of, own_type)
        generics = printer.generics(block["generics"])
        items = filter(is_public, (self.index[id_] for id_ in block["items"]))
        # Most blocks are for the whole type, which the fact's path already names.
        is_whole = re.sub(r"<('\w+(, )?)+>", "", own_type) == self.names[owner]
        if block["trait"] is None:
            prefix = "" if is_whole else f"impl{generics} {own_type}: "
            yield from (prefix + statement for item in items for statement in member(printer, item))
            return
        head = f"impl{generics} {printer.path(block['trait'])}" + ("" if is_whole else f" for {own_type}")
        yield head
        # The trait fixes the signatures of the other items.
        types = (item for item in items if "assoc_type" in item["inner"])
        yield from (f"{head}: {statement}" for item in types for statement in member(printer, item))


def member(printer: Printer, item: Json) -> Iterator[str]:
    """Describes a function, a constant or a type alias."""
    name = item["name"]
    kind, inner = tagged(item["inner"])
    match kind:
        case "function":
            yield printer.function(name, inner)
            if inner["header"]["is_const"]:
                yield f"fn {name} is const"
        case "constant" | "assoc_const":
            yield f"const {name}: {printer.type(inner['type'])}"
        case "static":
            yield f"static {'mut ' if inner['is_mutable'] else ''}{name}: {printer.type(inner['type'])}"
        case "type_alias" | "assoc_type":
            head = printer.bounded(f"type {name}{printer.generics(inner['generics'])}", inner.get("bounds", []))
            yield f"{head} = {printer.type(inner['type'])}" if inner["type"] else head
        case _:
            raise ValueError(f"{item['span']}: can't describe a public item of the kind {kind}")


def discriminants(variants: list[Json]) -> Iterator[str]:
    """Describes the numbers that `as` gives for the variants of an enum without fields."""
    number = -1
    for variant in variants:
        stated = variant["inner"]["variant"]["discriminant"]
        number = int(stated["value"]) if stated else number + 1
        yield f"variant {variant['name']} = {number}"


def is_public(item: Json) -> bool:
    # Variants, their fields and the items of traits have no visibility of their own.
    return item["visibility"] in ("public", "default")


def has_default(item: Json) -> bool:
    kind, inner = tagged(item["inner"])
    return bool(inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]])
