"""With only Compose, the commands of scripts/compose-helpers read the host's files, standard input and lb's log."""

from break_it import Page

ORDERS = """reference,placed_at,origin_lat,origin_lon,destination_lat,destination_lon,weight
A-1,2027-01-15T08:00:00.000Z,41.89,12.48,41.90,12.50,1.5
"""
REPORT = r"[1-9]\d* requests.*verdict: "


def check_host_files(page: Page) -> None:
    file = page.system.folder / "my orders, 08:00.csv"
    file.write_text(ORDERS, encoding="utf-8")
    file.chmod(0o600)
    accepted = "ended: 1 accepted"
    for command, pattern in (
        (f"ordergen --replay '{file.name}'", accepted),
        (f"cat '{file}' | ordergen --lb-url {page.system.lb} --replay -", accepted),
        ("ordergen --replay missing.csv || echo code $?", "missing.csv cannot be read.*code 1"),
        ("dronedispatch slo --window 1h", REPORT),
        ("dronedispatch slo --print-slo >s.json; compose logs lb >log; dronedispatch slo --slo=s.json log", REPORT),
    ):
        page.expect(f"with only Compose: {command}", command, pattern)
