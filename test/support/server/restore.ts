/** Steps that the tests of a restore share. */

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { type Ended, until } from '../processes.ts'
import { adviceIn } from './advice.ts'
import { putMore } from './file-damage.ts'
import { untilJournaled } from './journal.ts'
import { expectStored, type TestMachine } from './machines.ts'

export function loseMeta(...machines: readonly TestMachine[]): void {
  for (const { dir } of machines) rmSync(join(dir, 'meta'), { recursive: true })
}

export async function succeeds(command: Promise<Ended>): Promise<Ended> {
  const ended = await command
  expect(ended.code, ended.stdout + ended.stderr).to.equal(0)
  return ended
}

/** The words of the first advised command that contains `only`. Unlike `followAdvice`, the caller stops no server for it. */
export function advisedWords(message: string, only: string): string[] {
  const [command] = adviceIn(message, { only })
  return (command ?? expect.fail(`no ${only} in: ${message}`)).split(' ').slice(1)
}

export function untilStored(machine: TestMachine, keys: readonly string[]): Promise<unknown> {
  return until(`${machine.name} serves all objects`, () => expectStored(machine, 'photos', keys).then(() => true))
}

export function untilMembers(machine: TestMachine, count: number): Promise<unknown> {
  return until(`${count} members keep backups`, () =>
    machine.withStore(async ({ admin }) => {
      const { meta, lastBackup } = await admin.status({ timeoutMs: 3000 })
      const voters = meta.filter(({ role, reachable }) => reachable && role !== 'learner')
      return voters.length === count && lastBackup?.machines.length === count
    }),
  )
}

/** Makes a cluster of three, and stops it. Machine c lacks the last 20 objects. Resolves to all keys. */
export async function leaveOneBehind(a: TestMachine, b: TestMachine, c: TestMachine): Promise<string[]> {
  const keys: string[] = []
  await a.start(['--init'])
  await Promise.all([b, c].map((one) => one.start([...a.joinFlags(), '--single'])))
  await untilMembers(a, 3)
  await a.s3('PUT', '/photos')
  await putMore(a, keys, 2)
  await Promise.all([a, b, c].map(untilJournaled))
  await c.stop()
  await putMore(a, keys, 20)
  await Promise.all([a.stop(), b.stop()])
  return keys
}

/** The machine and the command that the status names for a newer history. */
export async function newerHistory(machine: TestMachine): Promise<{ readonly name: string; readonly words: string[] }> {
  return until('the status names a newer history', async () => {
    const { codes } = await machine.withStore(({ admin }) => admin.status({ timeoutMs: 3000 }))
    const text = codes.map(({ summary }) => summary).join('\n')
    return { words: advisedWords(text, '--backup'), name: /" on machine (\w+)/.exec(text)![1]! }
  })
}
