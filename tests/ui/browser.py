"""Debian's Chromium, used as a person uses it."""

import os
from pathlib import Path
from typing import Any

from selenium.common.exceptions import StaleElementReferenceException
from selenium.webdriver.chrome.options import Options
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.chrome.webdriver import WebDriver
from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.wait import WebDriverWait

from tests.environment.paths import CLONE

PACKAGES = ("chromium", "chromium-driver", "fonts-inter")


class Browser:
    def __init__(self, look_seconds: float = 0.1) -> None:
        self._look_seconds = look_seconds
        options = Options()
        options.binary_location = "/usr/bin/chromium"
        for each in (
            "headless",
            "no-sandbox",
            "disable-gpu",
            "disable-dev-shm-usage",
            "hide-scrollbars",
            "no-proxy-server",
        ):
            options.add_argument(f"--{each}")
        options.add_argument("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
        options.set_capability("goog:loggingPrefs", {"browser": "WARNING"})
        self.driver = WebDriver(options, Service("/usr/bin/chromedriver"))

    def screen(self, width: int, height: int, scheme: str = "light") -> None:
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 500}
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)
        features = [{"name": "prefers-color-scheme", "value": scheme}]
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": features})

    def value(self, expression: str) -> Any:
        return self.driver.execute_script(f"return {expression}")

    def text(self, selector: str = "body") -> str:
        """The visible text, with single spaces."""
        return " ".join(self.value(f"document.querySelector({selector!r})?.innerText ?? ''").split())

    def wait(self, text: str, selector: str = "body") -> None:
        try:
            WebDriverWait(self.driver, 180, self._look_seconds).until(lambda _: text in self.text(selector))
        except Exception as error:
            raise AssertionError(f"{text!r} is not in {selector}: {self.text()} {self.complaints()}") from error

    def press(self, *keys: str) -> None:
        ActionChains(self.driver).send_keys(*keys).perform()

    def tab_to(self, text: str) -> None:
        for _ in range(100):
            self.press(Keys.TAB)
            if self.value("document.activeElement.innerText") == text:
                return
        raise AssertionError(f"the Tab key does not reach {text!r}")

    def choose(self, text: str) -> None:
        self.tab_to(text)
        self.press(Keys.ENTER)

    def click(self, label: str) -> None:
        """Clicks the first enabled, visible button whose label for a screen reader, or else whose text, begins like this."""

        def clicked(driver: WebDriver) -> bool:
            found = "[...(document.querySelector('dialog[open]') ?? document).querySelectorAll('button')]"
            fits = (
                "it => !it.disabled && it.checkVisibility() && (it.ariaLabel ?? it.innerText).startsWith(arguments[0])"
            )
            button = driver.execute_script(f"return {found}.find({fits})", label)
            return bool(button) and (button.click() or True)

        try:
            WebDriverWait(self.driver, 180, 0.1, [StaleElementReferenceException]).until(clicked)
        except Exception as error:
            raise AssertionError(f"there is no button {label!r}: {self.text()} {self.complaints()}") from error

    def fill(self, name: str, text: str) -> None:
        field = self.driver.find_element("css selector", f"dialog [name={name}]")
        field.clear()
        field.send_keys(text)

    def complaints(self) -> list[str]:
        """Script errors, failed requests and violations of the content security policy since the last call."""
        return [each["message"] for each in self.driver.get_log("browser")]

    def green(self) -> list[str]:
        """The texts of the green badges and tiles."""
        return list(self.value("[...document.querySelectorAll('.badge.good, .tiles .good')].map(it => it.innerText)"))

    def enabled_actions(self) -> list[str]:
        """The texts of the enabled buttons that open a dialog."""
        return sorted(set(self.value("[...document.querySelectorAll('[data-deed]:enabled')].map(it => it.innerText)")))

    def save_at_both_sizes(self, stem: Path) -> None:
        """Save the whole page as a phone and as a desktop show it. Neither may need to scroll sideways."""
        stem.parent.mkdir(parents=True, exist_ok=True)
        for device, width in (("phone", 375), ("desktop", 1200)):
            self.screen(width, 700)
            assert self.value("document.documentElement.scrollWidth") == width
            self.screen(width, min(self.value("document.documentElement.scrollHeight"), 8000))
            assert self.driver.save_screenshot(f"{stem}-{device}.png")
        print(f"saved {stem}-*.png")

    def picture(self, name: str) -> None:
        if os.environ.get("CINDERBANK_WRITE_PICTURES") == "1":
            assert self.driver.save_screenshot(CLONE / f"docs/pictures/ui-{name}.png")
