"""With only Compose, the commands of scripts/compose-helpers read the host's files, standard input and lb's log."""

from break_it import Page

ORDERS = """reference,placed_at,origin_lat,origin_lon,destination_lat,destination_lon,weight
A-1,2027-01-15T08:00:00.000Z,41.89,12.48,41.90,12.50,1.5
"""
REPORT = r"[1-9]\d* requests.*verdict: "


def check_dot_env(page: Page) -> None:
    folder = page.system.folder / "other-settings"
    folder.mkdir()
    lines = ["BASE=18", "export LB_PORT=${BASE}080 # taken", 'KVFRONT_PORT="19000"', "COMPOSE_PROFILES='etcd' # mine"]
    (folder / ".env").write_text("\r\n".join(lines), encoding="utf-8")
    commands = f"""
        cd {folder.name}; unset LB_PORT KVFRONT_PORT; read_addresses; echo $LB_ADDR $KV_ADDR
        inner_url --lb-url http://localhost:18080/; keep_fourth_node; tail -n 1 .env"""
    expected = "127.0.0.1:18080 127.0.0.1:19000\nhttp://lb:8080\nCOMPOSE_PROFILES=etcd,four-nodes\n"
    page.expect("the helpers read .env as Compose does", commands, expected)


def check_host_files(page: Page) -> None:
    check_dot_env(page)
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
