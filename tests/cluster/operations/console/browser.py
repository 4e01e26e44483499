"""Debian's Chromium, driven through Selenium. It can reach only 127.0.0.1."""

import os
import shutil

from harness import Skip
from waiting import wait_for

ZONE = "Europe/Berlin"  # not UTC, so that a confusion of zones shows
SECONDS = 30
LAN_HOST = "gateway.test"  # leads to 127.0.0.1, but its pages are no secure context
ARGUMENTS = (
    "--headless=new", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run", "--no-proxy-server", "--disable-extensions",
    "--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-breakpad", "--no-pings",
    "--metrics-recording-only", "--hide-scrollbars", f"--host-resolver-rules=MAP {LAN_HOST} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
)


class Browser:
    def __init__(self):
        os.environ.update(SE_AVOID_STATS="true", SE_OFFLINE="true")
        try:
            from selenium import webdriver
            from selenium.webdriver.chrome.service import Service
        except ImportError:
            raise Skip("python3-selenium is not installed") from None
        if not (shutil.which("chromium") and shutil.which("chromedriver")):
            raise Skip("chromium or chromium-driver is not installed")
        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        for argument in (*ARGUMENTS, "--no-sandbox"):  # its sandbox starts neither as root nor in most containers
            options.add_argument(argument)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.driver = webdriver.Chrome(service=Service(os.path.join(os.path.dirname(__file__), "chromedriver")), options=options)
        self.driver.set_script_timeout(4 * SECONDS)
        self.cdp("Emulation.setTimezoneOverride", timezoneId=ZONE)
        self.resize(1360, 900)

    def cdp(self, command, **parameters):
        return self.driver.execute_cdp_cmd(command, parameters)

    def resize(self, width, height, scale=1):
        self.cdp("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=scale, mobile=False)

    def open(self, port, place="", host="127.0.0.1"):
        """Loads the console anew. `place` is the part of the address after #/."""
        self.leave()
        self.driver.get(f"http://{host}:{port}/#/{place}")
        return self

    def leave(self):
        self.driver.get("about:blank")

    def run(self, script, *arguments):
        """Runs the body of an async function, which has the arguments as `args`."""
        return self.driver.execute_script(f"return (async (...args) => {{ {script} }})(...arguments)", *arguments)

    def texts(self, selector):
        return self.run("return [...document.querySelectorAll(args[0])].map((each) => each.textContent)", selector)

    def attributes(self, selector, name):
        return self.run("return [...document.querySelectorAll(args[0])].map((each) => each.getAttribute(args[1]))", selector, name)

    def until(self, read, accept=bool, what="the condition"):
        """Returns the first result of read() that is accepted."""
        from selenium.common.exceptions import JavascriptException, StaleElementReferenceException, TimeoutException

        seen = []

        def accepted():
            seen[:] = [read()]
            return accept(seen[0])

        wait_for(accepted, SECONDS, f"{what} did not hold", interval=0.04,
                 ignore=(JavascriptException, StaleElementReferenceException, TimeoutException),  # the page changes or reloads
                 show=lambda: f"last seen: {seen!r:.1500}; page: {self.texts('body')!r:.1500}; errors: {self.errors()}")
        return seen[0]

    def see(self, selector, text=""):
        self.until(lambda: self.texts(selector), lambda found: any(text in each for each in found), f"{text!r} in {selector}")

    def see_exactly(self, selector, expected):
        self.until(lambda: self.texts(selector), lambda found: found == list(expected), f"{selector} == {expected!r:.600}")

    def gone(self, selector):
        self.see_exactly(selector, [])

    def find(self, selector, text=None):
        script = "return [...document.querySelectorAll(args[0])].find((each) => args[1] === null || each.textContent === args[1] || each.ariaLabel === args[1])"
        return self.until(lambda: self.run(script, selector, text), what=f"{selector} {text or ''} exists")

    def click(self, selector, text=None):
        def attempt():
            target = self.find(selector, text)
            # The page can show the result of a dialog's request before the dialog has its answer and closes.
            if self.run("return !args[0].closest('dialog') && document.querySelector('dialog:modal') !== null", target):
                return False
            self.run("args[0].scrollIntoView({block: 'nearest', inline: 'nearest'})", target)
            target.click()
            return True

        self.until(attempt, what="no dialog covers the page")

    def fill(self, selector, text, enter=False):
        self.find(selector).send_keys("\ue009a\ue000\ue003")  # Ctrl+A, Backspace
        self.cdp("Input.insertText", text=text)
        if enter:
            self.press("ENTER")

    def choose(self, selector, *files):
        self.find(selector).send_keys("\n".join(map(str, files)))

    def press(self, *keys):
        """Each key is a character, or a name in Selenium's Keys."""
        from selenium.webdriver.common.keys import Keys

        for key in keys:
            self.driver.switch_to.active_element.send_keys(getattr(Keys, key, key))

    def focus(self, selector):
        self.run("args[0].focus()", self.find(selector))

    def mouse(self, kind, selector, position):
        """`kind` is Pressed, Moved or Released, and `position` is from 0 to 1 across the element."""
        box = self.run("return args[0].getBoundingClientRect().toJSON()", self.find(selector))
        self.cdp("Input.dispatchMouseEvent", type=f"mouse{kind}", x=box["left"] + position * box["width"], y=box["top"] + box["height"] / 2,
                 button="left", buttons=int(kind != "Released"), clickCount=1)

    def errors(self):
        """Exceptions and violations of the content security policy since the last call. A failed request to the API is neither."""
        found = [each["message"] for each in self.driver.get_log("browser") if each["level"] == "SEVERE" and not (each["source"] == "network" and "/v1/" in each["message"])]
        return [each for each in found if not (LAN_HOST in each and "Cross-Origin-Opener-Policy header has been ignored" in each)]

    def close(self):
        self.driver.quit()
