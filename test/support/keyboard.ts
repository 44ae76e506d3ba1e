/** Uses a page with the keyboard alone. A control that Tab cannot reach fails the test. */

import type { BrowserPage } from './browser.ts'

const stopsMax = 150
const focusedName = `(() => {
  const one = document.activeElement
  return one === document.body ? '' : (one.ariaLabel ?? one.labels?.[0]?.textContent ?? one.textContent).trim()
})()`

export class Keyboard {
  readonly #page: BrowserPage

  constructor(page: BrowserPage) {
    this.#page = page
  }

  /** Presses Tab until the focus is on the control with this accessible name. */
  async reach(name: string | RegExp): Promise<void> {
    for (let stop = 0; stop < stopsMax; stop++) {
      const focused = String(await this.#page.evaluate(focusedName))
      if (typeof name === 'string' ? focused === name : name.test(focused)) return
      await this.#page.keyboard.press('Tab')
    }
    throw new Error(`Tab does not reach ${name}`)
  }

  async #use(role: string, name: string): Promise<void> {
    await this.#page.getByRole(role, { name, exact: true }).first().waitFor()
    await this.reach(name)
    await this.#page.keyboard.press('Enter')
  }

  press(name: string): Promise<void> {
    return this.#use('button', name)
  }

  follow(name: string): Promise<void> {
    return this.#use('link', name)
  }

  /** Opens a `details` element. */
  async expand(summary: string): Promise<void> {
    await this.reach(summary)
    await this.#page.keyboard.press('Enter')
  }

  /** Replaces the text of the fields with these labels. */
  async fill(fields: Readonly<Record<string, string>>): Promise<void> {
    for (const [label, text] of Object.entries(fields)) {
      await this.reach(label)
      await this.#page.keyboard.press('Control+a')
      await this.#page.keyboard.insertText(text)
    }
  }

  async tick(label: RegExp): Promise<void> {
    await this.reach(label)
    await this.#page.keyboard.press('Space')
  }

  async choose(label: string, value: string): Promise<void> {
    await this.#page.locator(`dialog option:text-is("${value}")`).waitFor({ state: 'attached' })
    await this.reach(label)
    for (let stop = 0; stop < stopsMax; stop++) {
      if ((await this.#page.evaluate('document.activeElement.value')) === value) return
      await this.#page.keyboard.press('ArrowDown')
    }
    throw new Error(`the arrow keys do not reach ${value}`)
  }

  /** Submits the open dialog with its button `name`, and waits until it has closed. */
  async confirm(name: string): Promise<void> {
    await this.press(name)
    await this.#page
      .locator('dialog')
      .waitFor({ state: 'hidden' })
      .catch(async () => {
        throw new Error(`the dialog stays open: ${await this.#page.locator('dialog').textContent()}`)
      })
  }
}
