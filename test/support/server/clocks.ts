/** Gives machines of `holdfast server` a wall clock that a test can set while they run. */

import { renameSync, writeFileSync } from 'node:fs'
import { faketimeEnv, faketimeLibrary } from '../history/nemesis.ts'
import { until } from '../processes.ts'
import { putMore } from './file-damage.ts'
import { expectStored, type TestMachine } from './machines.ts'

export const needsFaketime = { faketime: faketimeLibrary !== undefined }

/** Sets the clock in the file `path` to an offset such as `+2h`. Returns the variables of a machine that uses it. */
export function setClock(path: string, offset: string): Record<string, string> {
  writeFileSync(`${path}.new`, `${offset}\n`)
  renameSync(`${path}.new`, path)
  return { ...faketimeEnv(faketimeLibrary ?? '', path), HOLDFAST_BUCKETS: 'photos' }
}

/** Waits until the machine takes puts, and then reads all objects. */
export async function untilServing(machine: TestMachine, keys: string[]): Promise<void> {
  await until(`machine ${machine.name} takes puts`, () => putMore(machine, keys, 11).then(() => true))
  await expectStored(machine, 'photos', keys)
}
