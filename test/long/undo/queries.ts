/** What the tests of undo on real servers share. */

import { until } from '../../support/processes.ts'
import type { TestMachine } from '../../support/server/machines.ts'

/** A value for `--at` that lies after all earlier changes, and before all later ones. */
export function markTime(machine: TestMachine): Promise<string> {
  return machine.withStore(async ({ admin }) => {
    const { timeMs } = await admin.undo.get()
    await until('cluster time advances', async () => (await admin.undo.get()).timeMs > timeMs)
    return new Date(timeMs).toISOString()
  })
}

export function keptObjects(machine: TestMachine): Promise<number | undefined> {
  return machine.withStore(async ({ admin }) => (await admin.status()).undo?.objects)
}
