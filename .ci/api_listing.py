"""Lists the documented API of each crate, from the pages that `cargo doc` has written.

The exit code is 1 if a listing in `api/` differs. `--write` replaces the listings.
"""

from __future__ import annotations

import difflib
import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PAGES = ROOT / "target/doc"
LISTINGS = ROOT / "api"

ITEM_LINK = re.compile(r'<li><a href="([\w/]*?(\w+)\.\w+\.html)">([\w:]+)</a></li>')
MEMBER_ANCHOR = re.compile(
    r'id="(?:method|tymethod|structfield|variant|associatedconstant)\.(\w+)"'
)
# From here on, a page has the members of traits.
FOREIGN_MEMBERS = re.compile(
    r'id="(?:deref-methods|trait-implementations|synthetic-implementations'
    r"|blanket-implementations|foreign-impls|implementors)"
)


def list_members(page: Path) -> set[str]:
    own_part = FOREIGN_MEMBERS.split(page.read_text())[0]
    return set(MEMBER_ANCHOR.findall(own_part))


def list_crate(directory: Path) -> str:
    lines = []
    for link, kind, path in ITEM_LINK.findall((directory / "all.html").read_text()):
        lines.append(f"{path} ({kind})")
        lines.extend(f"{path}::{member}" for member in list_members(directory / link))
    return "".join(f"{line}\n" for line in sorted(lines))


def main() -> None:
    directories = sorted(page.parent for page in PAGES.glob("lifeboat*/all.html"))
    if not directories:
        sys.exit("error: target/doc has no crate; run .ci/lints")
    differences: list[str] = []
    for directory in directories:
        listing = LISTINGS / f"{directory.name}.txt"
        current = list_crate(directory)
        if "--write" in sys.argv and current:
            listing.write_text(current)
        listed = listing.read_text() if listing.exists() else ""
        lines = listed.splitlines(), current.splitlines()
        differences += difflib.unified_diff(*lines, listing.name, n=0, lineterm="")
    if differences:
        print("\n".join(differences), file=sys.stderr)
        sys.exit(
            "error: the public API has changed; make new items pub(crate), "
            "or offer them with `python3 .ci/api_listing.py --write`"
        )


if __name__ == "__main__":
    main()
