// How the tests start Chromium.

/** The features that Playwright turns off. Chromium reads only the last --disable-features, so they are repeated. */
const ofPlaywright = [
  "AvoidUnnecessaryBeforeUnloadCheckSync",
  "DestroyProfileOnBrowserClose",
  "HttpsUpgrades",
  "HttpsFirstBalancedModeAutoEnable",
  "LensOverlay",
  "MediaRouter",
  "PaintHolding",
  "ThirdPartyStoragePartitioning",
  "AvoidCorsURLLoaderRestartOnRedirect",
  "OptimizationHints",
  "NetworkTimeServiceQuerying",
  "AimEnabled",
  "PreconnectToSearch",
];

/** These features start hidden processes for each tab, which take about a second of CPU time. */
const costly = ["WebUIOmniboxPopup", "WebUIOmniboxAimPopup", "WebUIOmniboxFullPopup", "SpareRendererForSitePerProcess"];

/** Chromium finds this name at 127.0.0.1. Its pages are no secure context, as on a phone in the local network. */
export const insecureHost = "phone.test";

/**
 * Returns the address at which Chromium reaches a local server as `insecureHost`.
 * @param {string} url
 */
export const insecure = (url) => url.replace("//127.0.0.1", `//${insecureHost}`);

/** The options of `chromium.launch`. The browser can reach only this machine. */
export const launchOptions = {
  executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
  args: [
    "--disable-gpu",
    "--disable-quic",
    "--no-proxy-server",
    `--host-resolver-rules=MAP ${insecureHost} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1`,
    `--disable-features=${[...ofPlaywright, ...costly]}`,
  ],
};

/** The options of a session that has little to draw. Without a GPU, each frame takes CPU time. */
export const small = /** @type {const} */ ({ viewport: { width: 600, height: 500 }, reducedMotion: "reduce" });

// setHidden tells a page that its tab is hidden or shown. Without a screen, all tabs count as shown.
/** @type {(tab: { evaluate(script: string): Promise<unknown> }, value: boolean) => Promise<unknown>} */
export const setHidden = (tab, value) =>
  tab.evaluate(
    `Object.defineProperty(document, "hidden", { value: ${value}, configurable: true }).dispatchEvent(new Event("visibilitychange"))`,
  );
