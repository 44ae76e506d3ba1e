/** A person at the console's page in a real browser, with the pointer or with the keyboard alone. */

import { readFile } from 'node:fs/promises'
import { type BrowserPage, type Opened, openBrowser } from './browser.ts'

interface DevTools {
  context(): {
    clearCookies(): Promise<void>
    newCDPSession(page: unknown): Promise<{ send(method: string, parameters: object): Promise<unknown> }>
  }
}

const focusedName = `(({ ariaLabel, labels, textContent }) => ariaLabel ?? (labels?.[0]?.textContent ?? textContent).trim())(document.activeElement)`

export class ConsoleUser {
  opened!: Opened
  page!: BrowserPage

  async open(): Promise<void> {
    this.opened = await openBrowser()
    this.page = this.opened.page
    this.page.setDefaultTimeout(20_000)
  }

  /** Loads the page anew. */
  async visit(url: string): Promise<void> {
    await this.page.goto('about:blank')
    await this.page.goto(url)
  }

  forgetSession(): Promise<void> {
    return (this.page as unknown as DevTools).context().clearCookies()
  }

  press(name: string): Promise<void> {
    return this.page.getByRole('button', { name, exact: true }).click()
  }

  follow(name: string): Promise<void> {
    return this.page.getByRole('link', { name, exact: true }).click()
  }

  field(label: string): ReturnType<BrowserPage['locator']> {
    return this.page.getByLabel(label, { exact: true })
  }

  sees(text: string | RegExp): Promise<void> {
    return this.page.getByText(text).first().waitFor()
  }

  submit(): Promise<void> {
    return this.page.locator('dialog [type=submit]').click()
  }

  untilClosed(): Promise<void> {
    return this.page.locator('dialog').waitFor({ state: 'hidden' })
  }

  /** The names in the folder's table. */
  names(): Promise<string[]> {
    return this.page.locator('.entries td:first-child').allTextContents()
  }

  /** Presses Tab until the control with this name has the focus, and then the keys. */
  async tabTo(name: string, ...keys: string[]): Promise<void> {
    for (let presses = 0; (await this.page.evaluate(focusedName)) !== name; presses++) {
      if (presses === 150) throw new Error(`the keyboard does not reach ${name}`)
      await this.page.keyboard.press('Tab')
    }
    for (const key of keys) await this.page.keyboard.press(key)
  }

  /** The name and content of the file that `start` makes the browser save. Rejects if the download fails. */
  async saved(start: () => Promise<void>): Promise<[string, Buffer]> {
    const [download] = await Promise.all([this.page.waitForEvent('download'), start()])
    return [download.suggestedFilename(), await readFile(await download.path())]
  }

  /** Drags files and folders of this machine onto the page. `whileOver` runs before they are dropped. */
  async drop(files: readonly string[], whileOver: () => Promise<void>): Promise<void> {
    const tools = await (this.page as unknown as DevTools).context().newCDPSession(this.page)
    const send = (type: string): Promise<unknown> =>
      tools.send('Input.dispatchDragEvent', { type, x: 200, y: 300, data: { items: [], files, dragOperationsMask: 1 } })
    await send('dragEnter')
    await send('dragOver')
    await whileOver()
    await send('dragOver')
    await send('drop')
  }
}
