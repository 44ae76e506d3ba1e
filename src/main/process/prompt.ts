/** Asks a question, or for a secret, on the terminal. */

import { createInterface } from 'node:readline'
import { ExitWith } from '../../cli/context.ts'

/** Resolves to the line that was typed, or to undefined at the end of input. */
export function prompt(question: string): Promise<string | undefined> {
  const lines = createInterface({ input: process.stdin, output: process.stdout, historySize: 0 })
  return new Promise<string | undefined>((resolve, reject) => {
    lines.question(question, resolve)
    lines.once('close', () => resolve(undefined))
    lines.once('SIGINT', () => reject(new ExitWith(130)))
  }).finally(() => lines.close())
}

/** Resolves to the line that was typed, or to an empty one at the end of input. */
export function promptSecret(prompt: string): Promise<string> {
  // In terminal mode readline turns off the echo, and without an output it shows nothing itself.
  const lines = createInterface({ input: process.stdin, terminal: true, historySize: 0 })
  process.stderr.write(prompt)
  return new Promise<string>((resolve, reject) => {
    lines.once('line', resolve)
    lines.once('close', () => resolve(''))
    lines.once('SIGINT', () => reject(new ExitWith(130)))
  }).finally(() => {
    lines.close()
    process.stderr.write('\n')
  })
}
