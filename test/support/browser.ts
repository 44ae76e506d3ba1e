/**
 * A real browser for tests: the installed Chromium, driven by playwright-core. Nothing is downloaded.
 *
 * The few calls that tests use are declared here, because Playwright's types would pull the DOM types into every test.
 */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Requirement } from './requires.ts'

const phone = { width: 390, height: 844 }

/** Page elements, looked up for each call. Calls wait until the element exists. */
interface Locator {
  waitFor(options?: { readonly state?: 'attached' | 'visible' | 'hidden' }): Promise<void>
  first(): Locator
  click(): Promise<void>
  fill(text: string): Promise<void>
  selectOption(value: string): Promise<unknown>
  setInputFiles(paths: readonly string[]): Promise<void>
  count(): Promise<number>
  allTextContents(): Promise<string[]>
  textContent(): Promise<string | null>
  getAttribute(name: string): Promise<string | null>
}

interface Download {
  suggestedFilename(): string
  /** Waits for the end of the download, and rejects if it failed. */
  path(): Promise<string>
}

export interface BrowserPage {
  goto(url: string): Promise<unknown>
  locator(selector: string): Locator
  getByRole(role: string, options?: { readonly name?: string | RegExp; readonly exact?: boolean }): Locator
  getByText(text: string | RegExp): Locator
  getByLabel(text: string, options: { readonly exact: boolean }): Locator
  waitForEvent(event: 'download'): Promise<Download>
  setViewportSize(size: { readonly width: number; readonly height: number }): Promise<void>
  emulateMedia(options: { readonly colorScheme: 'light' | 'dark' }): Promise<void>
  screenshot(options: { readonly path: string; readonly fullPage?: boolean }): Promise<unknown>
  /** Runs a script in the page; resolves to its value. */
  evaluate(script: string): Promise<unknown>
  readonly keyboard: { press(key: string): Promise<void>; insertText(text: string): Promise<void> }
  setDefaultTimeout(timeoutMs: number): void
  on(event: 'request', listener: (request: { url(): string }) => void): void
  on(event: 'pageerror', listener: (error: Error) => void): void
  on(event: 'console', listener: (message: { type(): string; text(): string }) => void): void
}

interface Browser {
  newPage(options: {
    readonly viewport: { readonly width: number; readonly height: number }
    readonly ignoreHTTPSErrors: boolean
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
const executablePath = [process.env['BROWSER_PATH'] ?? '', ...places].find((path) => path !== '' && existsSync(path))

export const aBrowser: Requirement = { chromium: executablePath !== undefined }

export interface Opened {
  readonly browser: Browser
  readonly page: BrowserPage
  /** Script errors and content security policy violations. */
  readonly trouble: readonly string[]
}

/** Opens a browser with one empty, phone-sized page. */
export async function openBrowser(flags: readonly string[] = []): Promise<Opened> {
  if (executablePath === undefined) throw new Error('no browser is installed')
  const { chromium } = (await import(import.meta.resolve('playwright-core'))) as Playwright
  // Root has no sandbox; the only page that is opened is our own.
  const browser = await chromium.launch({ executablePath, args: ['--no-sandbox', ...flags] })
  // The browser does not know a test's CA.
  const page = await browser.newPage({ viewport: phone, ignoreHTTPSErrors: true })
  page.setDefaultTimeout(120_000)
  const trouble: string[] = []
  page.on('pageerror', (error) => trouble.push(error.message))
  page.on('console', (message) => {
    if (message.type() === 'error') trouble.push(message.text())
  })
  return { browser, page, trouble }
}

/** Finds accessibility problems: controls without a name, and missing headings and landmarks. */
const unnamed = `(() => {
  const found = []
  for (const one of document.querySelectorAll('a, button, [role=meter], table, nav, section')) {
    const name = one.getAttribute('aria-label') ?? (one.matches('a, button') ? one.textContent.trim() : '')
    if (name === '') found.push(one.outerHTML.slice(0, 80))
  }
  for (const one of document.querySelectorAll('input:not([hidden]), select, textarea')) {
    if (one.labels.length === 0 && !one.ariaLabel) found.push(one.outerHTML.slice(0, 80))
  }
  const landmarks = document.querySelector('.login') ? [] : ['header nav', '[role=status]']
  for (const one of ['main', 'html[lang]', ...landmarks]) if (!document.querySelector(one)) found.push('no ' + one)
  if (document.querySelectorAll('h1').length !== 1) found.push('not one h1')
  if (document.documentElement.scrollWidth > innerWidth) found.push('wider than the screen')
  return found
})()`

let screenshots = 0

/** Waits for a heading and checks accessibility. With SCREENSHOT_DIR, it saves a light phone and a dark desktop view. */
export async function checkPage(page: BrowserPage, heading: string | RegExp): Promise<void> {
  await page.getByRole('heading', { name: heading }).first().waitFor()
  const directory = process.env['SCREENSHOT_DIR']
  if (directory !== undefined) {
    const name = join(directory, String(++screenshots).padStart(2, '0'))
    await page.setViewportSize({ width: 1100, height: 700 })
    await page.emulateMedia({ colorScheme: 'dark' })
    await page.screenshot({ path: `${name}-desktop.png`, fullPage: true })
    await page.setViewportSize(phone)
    await page.emulateMedia({ colorScheme: 'light' })
    await page.screenshot({ path: `${name}-phone.png`, fullPage: true })
  }
  expect(await page.evaluate(unnamed), String(heading)).to.deep.equal([])
}
