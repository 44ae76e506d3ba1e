/** Runs the commands that a message advises, as a user does who pastes them into a shell. */

import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { cliPath, type Running, spawnProgram, until } from '../processes.ts'
import type { TestMachine } from './machines.ts'

export interface AdviceOptions {
  /** Only the commands that contain this text. For a message that offers a choice. */
  readonly only?: string
  /** Values for the words that the message cannot know, such as `FILE`. */
  readonly fill?: Readonly<Record<string, string>>
}

/** A message names the program by its path if it is not on the PATH. */
const quotedCommand = /"(?:\S*\/)?((?:holdfast|mv|chown|chmod) (?:'[^']*'|\\'|[^"'\n])+)"/g

/** The commands in double quotes, in their order, without those that only show a help page. */
export function adviceIn(message: string, { only = '', fill = {} }: AdviceOptions = {}): string[] {
  return [...message.matchAll(quotedCommand)]
    .map(([, command]) => command!)
    .filter((command) => command.includes(only) && !command.startsWith('holdfast help'))
    .map((command) => command.replaceAll(/(?<= )[A-Z_]+(?= |$)/g, (word) => fill[word] ?? word))
}

function spawnAdvice(machine: TestMachine, command: string): Running {
  const script = `exec ${command.replace(/^holdfast/, '"$0" "$1"')}`
  // As in the container, a client command finds the cluster without --dir.
  const cwd = mkdtempSync(join(tmpdir(), 'holdfast-advice-'))
  symlinkSync(machine.dir, join(cwd, '.holdfast'))
  const running = spawnProgram('sh', ['-c', script, process.execPath, cliPath], { cwd })
  running.child.once('exit', () => rmSync(cwd, { recursive: true }))
  return running
}

/**
 * Runs the advice on `machine`, and resolves to the output. Fails if there is none, or if a command fails. The machine
 * is stopped before a `holdfast server` command, and one that becomes ready stays running as that machine.
 */
export async function followAdvice(machine: TestMachine, message: string, options?: AdviceOptions): Promise<string> {
  // A slow server may give the same advice as a warning, and again when it stops.
  const commands = [...new Set(adviceIn(message, options))]
  expect(commands, `no advice in: ${message}`).not.to.eql([])
  let output = ''
  for (const command of commands) {
    const isServer = command.startsWith('holdfast server ')
    if (isServer) await machine.stop()
    const running = spawnAdvice(machine, command)
    if (isServer) machine.adopt(running)
    const hasExited = (): boolean => (running.child.exitCode ?? running.child.signalCode) !== null
    await until(`"${command}" is done`, () => hasExited() || running.output().includes('holdfast is ready'))
    if (hasExited()) expect((await running.ended).code, `${command}: ${running.output()}`).to.equal(0)
    output += running.output()
  }
  return output
}
