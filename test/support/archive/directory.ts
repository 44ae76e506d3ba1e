/** Steps that the tests of an archive in a directory share. */

import { expect } from 'chai'
import { type ArchivePoints, archivesOf, type ArchiveStatus, type DirectoryStatus } from '../../../src/main/index.ts'
import { runCli, until } from '../processes.ts'
import type { TestMachine } from '../server/machines.ts'
import { succeeds } from '../server/restore.ts'

export function untilDirectory(
  machine: TestMachine,
  name: string,
  state: DirectoryStatus['state'],
): Promise<ArchiveStatus> {
  return machine.withStore((store) =>
    until(`the directory of ${name} is ${state}`, async () => {
      const [status] = await archivesOf(store).status({ name })
      expect(status?.directory?.state, JSON.stringify(status)).to.equal(state)
      return status
    }),
  )
}

/** Without a cluster. */
export async function pointsIn(from: string, keyFile: string): Promise<ArchivePoints> {
  const { stdout } = await succeeds(runCli(['archive', 'ls', '--from', from, '--master-key-file', keyFile, '--json']))
  return JSON.parse(stdout) as ArchivePoints
}

/** Restores onto an empty machine, and starts it. */
export async function restoreOn(machine: TestMachine, flags: readonly string[], env = {}): Promise<void> {
  await succeeds(machine.spawn(['--restore', '--single', ...flags], env).ended)
  await machine.startAsUnit()
}
