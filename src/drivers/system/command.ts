/** The Command port: a shell command with a time limit. At the limit, everything that the command has started is killed. */

import type { Command, CommandEnd } from '../../ports/command.ts'
import type { Child } from './child-run.ts'
import { startChild } from './spawner.ts'

function lastLine(text: string): string {
  return text.trimEnd().split('\n').at(-1)?.trim() ?? ''
}

/** `text` is given to /bin/sh. */
export function createCommand(text: string): Command {
  let running: Child | undefined
  const run = async (limitMs: number): Promise<CommandEnd> => {
    const child = startChild('/bin/sh', ['-c', text])
    running = child
    let timer: NodeJS.Timeout | undefined
    const late = new Promise<CommandEnd>((resolve) => {
      timer = setTimeout(() => {
        child.kill()
        resolve({ exitCode: undefined, line: `timed out after ${limitMs} ms` })
      }, limitMs)
    })
    const ended = child.ended.then(({ exitCode, output }) => {
      clearTimeout(timer)
      running = undefined
      return { exitCode, line: lastLine(output) }
    })
    return await Promise.race([late, ended])
  }
  return {
    run: (limitMs) =>
      running === undefined
        ? run(limitMs)
        : Promise.resolve({ exitCode: undefined, line: 'the previous run has not finished' }),
    stop: () => running?.kill(),
  }
}
