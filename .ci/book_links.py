"""An mdBook preprocessor for the links that leave docs/, which work on GitHub but have no page in the book.

They lead to BOOK_SOURCE_URL if that is set, such as https://github.com/OWNER/lifeboat/blob/main.
Otherwise they become text with the path of the file.
"""

import json
import os
import posixpath
import re
import sys
from pathlib import Path
from typing import Any

LINK = re.compile(r"\[([^\[\]]+)\]\(([^):#\s]+)(#[^)\s]*)?\)")
SUBSTITUTE = re.compile(r"<!-- the book shows instead: (\S+) -->")
# The files outside docs/ that a page of the book shows.
SHOWN_AS = {
    "scenarios/README.md": "docs/evidence/catalog.md",
    "scenarios/defects/README.md": "docs/evidence/defects.md",
}


def resolve(page: str, link: str) -> str:
    """Returns the path of a link's target in the repository."""
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), link))


def rewrite(page: str, text: str, root: Path) -> str:
    source = page
    if substitute := SUBSTITUTE.search(text):
        source = resolve(page, substitute[1])
        text = (root / source).read_text(encoding="utf-8")

    def replace(link: re.Match[str]) -> str:
        label, target, anchor = link[1], resolve(source, link[2]), link[3] or ""
        target = SHOWN_AS.get(target, target)
        if target.startswith("docs/"):
            return f"[{label}]({posixpath.relpath(target, posixpath.dirname(page))}{anchor})"
        if url := os.environ.get("BOOK_SOURCE_URL"):
            return f"[{label}]({url.rstrip('/')}/{target}{anchor})"
        return label if label.strip("`/") in target else f"{label} (`{target}`)"

    return LINK.sub(replace, text)


def visit(items: list[Any], root: Path) -> None:
    for item in items:
        if isinstance(item, dict) and (chapter := item.get("Chapter")):
            chapter["content"] = rewrite(
                f"docs/{chapter['path']}", chapter["content"], root
            )
            visit(chapter["sub_items"], root)


# With arguments, mdBook only asks whether a renderer is supported.
if len(sys.argv) == 1:
    context, book = json.load(sys.stdin)
    # mdBook 0.4 calls the items sections.
    visit(book.get("items") or book["sections"], Path(context["root"]).resolve().parent)
    json.dump(book, sys.stdout)
