/** Finds the manual's commands by their text. A page that has lost one, or one of its placeholders, fails the test. */

import { readFileSync } from 'node:fs'
import { filled } from '../../support/guides/guide.ts'

type Values = Readonly<Record<string, string>>

const fenced = /^ *```\w*\n([^]*?)^ *```/gm

export class Page {
  readonly #path: string

  /** `name` is relative to docs/operating. */
  constructor(name: string) {
    this.#path = `docs/operating/${name}.md`
  }

  #blocks(): string[] {
    return [...readFileSync(this.#path, 'utf8').matchAll(fenced)].map(({ 1: code = '' }) => code)
  }

  #first(candidates: readonly string[], part: string, values: Values): string {
    const code = candidates.find((one) => one.includes(part))
    if (code === undefined) throw new Error(`${this.#path} has no command with "${part}"`)
    return filled({ code }, values).code
  }

  /** The first code block that contains `part`. */
  block(part: string, values: Values = {}): string {
    return this.#first(this.#blocks(), part, values)
  }

  /** The first line of a code block that contains `part`, or else the first such code in a sentence. */
  command(part: string, values: Values = {}): string {
    const lines = this.#blocks().flatMap((code) => code.replaceAll('\\\n', '').split('\n'))
    const prose = readFileSync(this.#path, 'utf8').replace(fenced, '')
    const spans = [...prose.matchAll(/`([^`]+)`/g)].map(({ 1: code = '' }) => code)
    const commands = [...lines, ...spans].map((line) => line.replace(/^\$ |(^| +)# .*/g, '').trim())
    return this.#first(commands, part, values)
  }
}
