/** The code blocks of a page, for a test that runs them as they are written. */

import { readTopic } from '../../../src/cli/help/topics.ts'

export interface Block {
  readonly code: string
  /** From a first line such as `# on machine 2`, `# on machines 2 and 3`, `# on each machine` or `# on your own machine`. */
  readonly machines?: 'own' | 'each' | readonly number[]
}

function machinesOf(code: string): Block['machines'] {
  const [, named = ''] = /^# on (.*)/i.exec(code) ?? []
  if (named.startsWith('your own machine')) return 'own'
  if (named.startsWith('each machine')) return 'each'
  return /^machines? \d(?:(?:,| and) \d)*/.exec(named)?.[0].match(/\d/g)?.map(Number)
}

export class Guide {
  readonly #blocks: Block[]

  /**
   * `topic` is a page or a section, as `holdfast help` names it. `notRun` maps a text of each block that the test leaves
   * out to the reason. Throws if such a text is in no block.
   */
  constructor(topic: string, notRun: Readonly<Record<string, string>> = {}) {
    const text = readTopic(topic) ?? ''
    const codes = [...text.matchAll(/^( *)```\w*\n([^]*?)^ *```/gm)].map(({ 1: indent = '', 2: code = '' }) =>
      code.replace(new RegExp(`^${indent}`, 'gm'), ''),
    )
    const stale = Object.keys(notRun).filter((part) => !codes.some((code) => code.includes(part)))
    if (stale.length > 0) throw new Error(`no block of ${topic} has ${stale.join(', ')}`)
    const isRun = (code: string): boolean => !Object.keys(notRun).some((part) => code.includes(part))
    this.#blocks = codes.filter(isRun).map((code) => {
      const machines = machinesOf(code)
      return machines === undefined ? { code } : { code, machines }
    })
  }

  /** Takes the next block, which must contain `part`. A test can therefore neither skip nor reorder blocks. */
  next(part: string): Block {
    const block = this.#blocks.shift()
    if (block?.code.includes(part) === true) return block
    throw new Error(`the next block should have "${part}", but it is:\n${block?.code ?? 'the end of the page'}`)
  }

  /** Throws if a block was neither taken nor listed with a reason. */
  end(): void {
    if (this.#blocks.length > 0) throw new Error(`no test runs:\n${this.#blocks.map(({ code }) => code).join('\n')}`)
  }
}

/** The key in the output of `user add`. */
export function printedKey(output: string): { readonly id: string; readonly secret: string } {
  const [, id, secret] = /access key +(\S+)\s+secret key +(\S+)/.exec(output) ?? []
  if (id === undefined || secret === undefined) throw new Error(`no key in:\n${output}`)
  return { id, secret }
}

/** The block with each placeholder replaced, as a reader would do it. Throws if one is missing. */
export function filled(block: Block, values: Readonly<Record<string, string>>): Block {
  let { code } = block
  for (const [placeholder, value] of Object.entries(values)) {
    if (!code.includes(placeholder)) throw new Error(`"${placeholder}" is not in:\n${code}`)
    code = code.replaceAll(placeholder, () => value)
  }
  return { ...block, code }
}
