/**
 * A real browser for tests: the installed Chromium, driven by playwright-core. Nothing is downloaded.
 *
 * The few calls that tests use are declared here, because Playwright's types would pull the DOM types into every test.
 */

import { existsSync } from 'node:fs'

/** Page elements, looked up for each call. Calls wait until the element exists. */
interface Locator {
  waitFor(options?: { readonly state?: 'attached' | 'visible' | 'hidden' }): Promise<void>
  click(): Promise<void>
  count(): Promise<number>
  textContent(): Promise<string | null>
  getAttribute(name: string): Promise<string | null>
}

export interface BrowserPage {
  goto(url: string): Promise<unknown>
  locator(selector: string): Locator
  getByRole(role: string, options?: { readonly name?: string | RegExp; readonly exact?: boolean }): Locator
  getByText(text: string | RegExp): Locator
  /** Runs a script in the page; resolves to its value. */
  evaluate(script: string): Promise<unknown>
  readonly keyboard: { press(key: string): Promise<void> }
  setDefaultTimeout(timeoutMs: number): void
  on(event: 'pageerror', listener: (error: Error) => void): void
  on(event: 'console', listener: (message: { type(): string; text(): string }) => void): void
}

interface Browser {
  newPage(options: {
    readonly viewport: { readonly width: number; readonly height: number }
    readonly colorScheme?: 'light' | 'dark'
  }): Promise<BrowserPage>
  close(): Promise<void>
}

interface Playwright {
  readonly chromium: {
    launch(options: { readonly executablePath: string; readonly args: readonly string[] }): Promise<Browser>
  }
}

const places = ['/usr/bin/chromium', '/usr/bin/chromium-browser', '/usr/bin/google-chrome-stable']

/** Path of the browser; undefined where there is none. `BROWSER_PATH` names another one. */
export function findBrowser(): string | undefined {
  return [process.env['BROWSER_PATH'] ?? '', ...places].find((path) => path !== '' && existsSync(path))
}

export interface Opened {
  readonly browser: Browser
  readonly page: BrowserPage
  /** Script errors and content security policy violations. */
  readonly trouble: readonly string[]
}

/** Opens a browser with one empty, phone-sized page. */
export async function openBrowser(executablePath: string): Promise<Opened> {
  const { chromium } = (await import(import.meta.resolve('playwright-core'))) as Playwright
  // Root has no sandbox; the only page that is opened is our own.
  const browser = await chromium.launch({ executablePath, args: ['--no-sandbox'] })
  const page = await browser.newPage({ viewport: { width: 390, height: 844 } })
  page.setDefaultTimeout(120_000)
  const trouble: string[] = []
  page.on('pageerror', (error) => trouble.push(error.message))
  page.on('console', (message) => {
    if (message.type() === 'error') trouble.push(message.text())
  })
  return { browser, page, trouble }
}
