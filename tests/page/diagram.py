"""The diagram of the cluster view, and the experiment beside it."""

from playwright.sync_api import Locator, Page, ViewportSize

LAPTOP: ViewportSize = {"width": 1366, "height": 680}
PHONE: ViewportSize = {"width": 360, "height": 640}


def part(page: Page, name: str) -> Locator:
    return page.locator(f"[data-testid=part][data-part='{name}']")


def inject(page: Page, action: str, service: str) -> None:
    """Selects the service's part, and presses the action's button."""
    part(page, "drones" if service.startswith("drone-") else service).click()
    page.get_by_role("button", name=f"{action} {service}", exact=True).click()


def start_experiment(page: Page, name: str, button: str = "Run to the end") -> Locator:
    """Returns the experiment's card."""
    page.get_by_role("combobox", name="Experiment").select_option(name)
    page.get_by_role("button", name=button).click()
    return page.locator(f"[data-experiment={name}]")
