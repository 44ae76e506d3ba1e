/** Waits for the disks and the findings of a cluster of `holdfast server`. */

import { mkdirSync, renameSync } from 'node:fs'
import { expect } from 'chai'
import type { ListedDisk } from '../../../src/main/index.ts'
import { until } from '../processes.ts'
import type { TestMachine } from './machines.ts'

/** Waits until the machine's disks have exactly these paths, and are in service. */
export function untilDisks(machine: TestMachine, paths: readonly string[]): Promise<ListedDisk[]> {
  return machine.withStore((store) =>
    until(`${machine.name} has the disks ${paths.join(', ')}`, async () => {
      const disks = (await store.admin.disks.list()).filter((disk) => disk.machine === machine.name)
      const found = disks.map(({ path, state, draining, usage }) => `${path} ${draining ? 'draining' : usage && state}`)
      expect(found, JSON.stringify(disks)).to.have.members(paths.map((path) => `${path} ok`))
      return disks
    }),
  )
}

/** Resolves to the summary. */
export function untilFinding(machine: TestMachine, code: string): Promise<string> {
  return machine.withStore((store) =>
    until(
      `the status has ${code}`,
      async () => (await store.admin.status()).codes.find((one) => one.code === code)?.summary,
    ),
  )
}

/** The message of a command that must fail. */
export async function refusalOf(machine: TestMachine, args: string): Promise<string> {
  const { code, stdout, stderr } = await machine.cli(args)
  expect(code, stdout).to.be.within(1, 7)
  return stderr
}

/** Leaves an empty directory, as a new drive or a missing mount does. */
export function swapDrive(path: string, keepAt: string): void {
  renameSync(path, keepAt)
  mkdirSync(path)
}
