/** Every kind of file in the meta directory of one server is damaged in turn, and nothing may be lost. */

import { join } from 'node:path'
import { expect } from 'chai'
import { damageEachKind, damages, putMore } from '../../support/server/file-damage.ts'
import { expectStored, type TestMachine, testMachines } from '../../support/server/machines.ts'

/** Starts the machines a, b and so on. The bucket `photos` exists afterwards. */
export async function startCluster(machines: readonly TestMachine[], flags: readonly string[] = []): Promise<void> {
  const [first, ...others] = machines as [TestMachine, ...TestMachine[]]
  await first.start(['--init', ...flags], { HOLDFAST_BUCKETS: 'photos' })
  for (const other of others) await other.start(first.joinFlags())
  await first.untilHealthy(machines.length)
}

export function describeMatrix(title: string, names: readonly string[], flags: readonly string[] = []): void {
  describe(`real processes: damage in the meta directory of ${title}`, function () {
    this.timeout(600_000)
    const machine = testMachines()
    const keys: string[] = []
    const isSingle = flags.includes('--single')
    before(() => startCluster(names.map(machine), flags))
    for (const end of ['kill', 'stop'] as const) {
      for (const how of damages) {
        // A single process restarts fastest, so it takes every pair. Each other layout has one damage after a stop.
        if (!isSingle && (end === 'stop') !== (how === damages[names.length - 1])) continue
        it(`loses nothing to a file that is ${how} after a ${end}`, async () => {
          const one = machine('a')
          const kinds = await damageEachKind(join(one.dir, 'meta'), how, {
            // The lock and LevelDB's messages hold no data, so they are damaged only once in each way.
            ...(!(isSingle && end === 'kill') && { only: /^(?!raft-lock\/|.*\/LOG)/ }),
            stop: () => putMore(one, keys, 2).then((): Promise<unknown> => one[end]()),
            check: async () => {
              await one.start()
              await one.untilHealthy(names.length)
              await expectStored(one, 'photos', keys.slice(-6))
            },
          })
          expect(kinds).to.include.members([
            'raft-identity',
            'raft-segments/extent.dat',
            'state/MANIFEST',
            'state/.ldb',
          ])
          await expectStored(one, 'photos', keys)
        })
      }
    }
  })
}
