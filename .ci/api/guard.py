#!/usr/bin/env python3
"""Guards the Rust API of the releases, with its hidden items.

    .ci/api/guard.py check     fails if a released fact is gone, or if a public item is new
    .ci/api/guard.py record    writes released.txt from the commits in .ci/releases; takes minutes for each

library.py says what a fact is. The exceptions are in broken.txt and added.txt.
`cargo-semver-checks` doesn't fit: it exempts hidden items, and compares no types.
rustdoc's JSON is unstable. These scripts read that of Rust 1.100.
"""

import gc
import os
import subprocess
import sys
import tempfile
from itertools import groupby
from pathlib import Path

from library import Fact, Library

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
RELEASES = (ROOT / ".ci/releases").read_text().split()
HEADER = f"# Written by `.ci/api/guard.py record` from {', '.join(RELEASES)}.\n"
# Without the private items, rustdoc leaves out the members of public types that have no public path.
JSON_FLAGS = ["-Zunstable-options", "--output-format=json", "--document-hidden-items", "--document-private-items", "--cap-lints=allow"]


def check() -> None:
    texts = [(HERE / f"{name}.txt").read_text() for name in ("released", "broken", "added")]
    if not texts[0].startswith(HEADER):
        sys.exit(".ci/api/released.txt has other releases than .ci/releases. Run `.ci/api/guard.py record`.")
    released, broken, added = map(parse, texts)
    if report := compare(describe_checkout(), released, broken, added):
        sys.exit(report)
    print(f"The library keeps {len(released - broken)} facts of {len(RELEASES)} releases.")


def compare(library: Library, released: set[Fact], broken: set[Fact], added: set[Fact]) -> str:
    """Returns what is wrong, or an empty text."""
    today = library.facts
    released, broken, added = map(library.translate, (released, broken, added))
    gone = released - today
    new = today - released
    findings = {
        "Released programs may rely on these. Keep them, with a re-export or a deprecated wrapper if need be": gone - broken,
        "These are new. Make them private, or promise them for good in .ci/api/added.txt": new - added,
        "These are not broken. Remove them from .ci/api/broken.txt": broken - gone,
        "These are not new. Remove them from .ci/api/added.txt": added - new,
    }
    return "\n".join(f"{title}:\n{show(facts)}" for title, facts in findings.items() if facts)


def record() -> None:
    facts: set[Fact] = set()
    for release in RELEASES:
        library = describe_release(release)
        facts = library.translate(facts) | library.facts
    (HERE / "released.txt").write_text(HEADER + show(facts))


def describe_checkout() -> Library:
    """`cargo rustdoc` would analyse all libraries again. For doc tests, cargo hands rustdoc those that it has built."""
    with tempfile.TemporaryDirectory() as output:
        environment = os.environ | {"RUSTDOC": str(HERE / "rustdoc-json"), "JSON_FLAGS": " ".join(JSON_FLAGS), "JSON_DIR": output}
        subprocess.run(["cargo", "test", "--quiet", "--locked", "--doc"], cwd=ROOT, env=environment, check=True)
        return Library(Path(output, "topicfs.json"))


def describe_release(release: str) -> Library:
    target = ROOT / "target/released"
    description = target / f"{release}.json"
    if not description.exists():
        with tempfile.TemporaryDirectory() as sources:
            archive = subprocess.run(["git", "archive", release], cwd=ROOT, check=True, stdout=subprocess.PIPE)
            subprocess.run(["tar", "-xm", "-C", sources], input=archive.stdout, check=True)
            environment = os.environ | {"RUSTC_BOOTSTRAP": "topicfs", "CARGO_TARGET_DIR": str(target)}
            subprocess.run(["cargo", "rustdoc", "--locked", "--lib", "--", *JSON_FLAGS], cwd=sources, env=environment, check=True)
        (target / "doc/topicfs.json").rename(description)
    return Library(description)


def show(facts: set[Fact]) -> str:
    """Prints each path once, with its statements indented below it."""
    lines = []
    for path, group in groupby(sorted(facts), key=lambda fact: fact[0]):
        lines.append(f"{path}\n")
        lines.extend(f"  {statement}\n" for _, statement in group)
    return "".join(lines)


def parse(text: str) -> set[Fact]:
    facts = set()
    path = ""
    for line in text.splitlines():
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        if line.startswith(" "):
            facts.add((path, line.strip()))
        else:
            path = line
    return facts


if __name__ == "__main__":
    # The JSON has millions of objects and no cycles. Searching them for cycles would take most of the time.
    gc.disable()
    match sys.argv[1:]:
        case ["check"]:
            check()
        case ["record"]:
            record()
        case _:
            sys.exit(__doc__)
