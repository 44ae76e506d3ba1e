/** What a restore makes of the backups, journals and meta directory of a machine (docs/RULES.md, history rule 10). */

import assert from 'node:assert/strict'
import { utf8 } from '../../../src/base/bytes.ts'
import { encodeIdentity } from '../../../src/core/chunk/identity.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { BackupDisk } from '../../../src/server/backups/disk.ts'
import { backupNameOf } from '../../../src/server/backups/names.ts'
import { metaIdentity } from '../../../src/server/member/meta-directory.ts'
import { type MachineRestore, restoreMachine } from '../../../src/server/restore/restore-machine.ts'
import { SavedState } from '../../../src/server/start/saved-state.ts'
import { simClock } from '../../../src/sim/world/clock.ts'
import { SimDirectory } from '../../../src/sim/world/directories.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { simEntropy, simHasher } from '../../../src/sim/world/sinks.ts'
import { living } from '../../sim/living.ts'
import { flip, type JournalMachine, onMachine } from '../journal/kit.ts'

const entropy = simEntropy(new Seeded(3))
const newState = (): Promise<SavedState> => SavedState.open(new SimDirectory('/data').diskPort().files, '/data', [])

/** Works on a copy of the data directory, unless `data` is given. */
async function restore(
  machine: JournalMachine,
  options: Partial<MachineRestore> = {},
  disks = machine.disks,
  isRunning = false,
) {
  const env = {
    clock: simClock(machine.cluster.world, living('restore')),
    hasher: simHasher,
    crypto: nodeCrypto,
    connect: () => assert.fail('there is no other machine'),
    checkStopped: async () => {
      if (isRunning) throw new StoreError('CONDITION_FAILED', 'it is running')
    },
  }
  return (await restoreMachine(env, {
    data: machine.data.copy().port(entropy),
    state: await newState(),
    disks: disks.map((disk) => new BackupDisk(env, disk.diskPort())),
    masterKeys: [],
    memberOf: async () => ({ node: 'new', addresses: ['new:1'] }),
    ...options,
  }))!
}

/** A stopped machine with 6 objects, all of them newer than its backup. */
function afterPuts(
  work: (machine: JournalMachine, disk: SimDirectory) => Promise<void>,
  disks = 1,
): () => Promise<void> {
  return onMachine({ disks }, async (machine, cluster) => {
    for (let i = 0; i < 6; i++) {
      await machine.put(1)
      await cluster.sleep(1500)
    }
    await machine.stop()
    await work(machine, machine.disks[0]!)
  })
}

function flipMiddle(machine: JournalMachine, suffix: string): void {
  const disk = machine.disks[0]!
  for (const name of machine.names(suffix)) flip(disk, name, disk.backups.peek(name)!.length >> 1)
}

function loseState({ data }: JournalMachine): void {
  for (const name of data.at('meta').kv.names) data.at('meta').kv.remove(name)
}

function diskOf(clusterId: string, clusterIncarnation: number): SimDirectory {
  const disk = new SimDirectory('/other')
  const identity = { diskId: 'e'.repeat(32), clusterId, nodeId: 's1', clusterIncarnation }
  disk.files.replace(
    'identity',
    encodeIdentity(identity, (from, into, at) => simHasher.sumInto(from, into, at)),
  )
  return disk
}

describe('the restore of a machine', () => {
  it(
    'reports the progress of each step',
    afterPuts(async (machine) => {
      machine.data.at('meta').wipe()
      const shares = new Map<string, number>()
      await restore(machine, { onWork: ({ subject, done, total }) => shares.set(subject, done / total!) })
      assert.deepEqual([...shares.keys()], ['verify the backup', 'load the backup', 'replay the journal'])
      assert.deepEqual([...shares.values()].slice(1), [1, 1])
    }),
  )

  it(
    'replays the journal up to any damage, and reports the damage and the time reached',
    afterPuts(async (machine) => {
      machine.data.at('meta').wipe()
      const whole = await restore(machine)
      assert.deepEqual([whole.backup.objects, whole.objects, whole.warnings, whole.gaps], [0, 6, [], []])
      const unreplayed = await restore(machine, { replays: false })
      assert.deepEqual([unreplayed.objects, unreplayed.gaps], [0, []])
      flipMiddle(machine, '.hfj')
      const { objects, reachedMs, warnings, gaps } = await restore(machine)
      assert.ok(objects > 0 && objects < 6 && reachedMs < whole.reachedMs)
      assert.match(warnings.join(), /hfj is damaged/)
      assert.match(gaps.join(), new RegExp(`hfj has changes up to .*entry ${whole.reachedIndex}`))
    }),
  )

  it(
    'continues a damaged journal with the Raft log, and needs no backup while the directory has all',
    afterPuts(async (machine) => {
      flipMiddle(machine, '.hfj')
      assert.equal((await restore(machine, {}, [])).objects, 6)
      loseState(machine)
      machine.data.at('meta').files.replace('raft-identity', utf8('garbage'))
      const data = machine.data.copy()
      const { objects, file, keptAside } = await restore(machine, { data: data.port(entropy) })
      assert.deepEqual([objects, file.slice(-4), keptAside], [6, '.hfb', '/data/meta.before-restore'])
      assert.deepEqual(data.at('meta.before-restore').extents.numbers, machine.data.at('meta').extents.numbers)
      assert.equal((await restore(machine, {}, [])).objects, 6)
    }),
  )

  it(
    'skips damaged and renamed backups, missing disks and a damaged identity, and names each',
    afterPuts(async (machine, disk) => {
      machine.data.at('meta').wipe()
      disk.backups.replace(backupNameOf({ incarnation: 1, index: 900 }), disk.backups.peek(machine.names('.hfb')[0]!))
      flip(disk, machine.names('.hfb')[0]!, 200)
      machine.disks[1]!.files.replace('identity', utf8('garbage'))
      const { objects, warnings } = await restore(machine, {}, [new SimDirectory('/missing'), ...machine.disks])
      assert.equal(objects, 6)
      assert.match(
        warnings.join('\n'),
        /missing has no identity.*\nthe identity of \/disk1.*\n.*900\.hfb was skipped: it was renamed.*\n.*hfb .*checksum/,
      )
      await assert.rejects(restore(machine, {}, [disk]), { code: 'CORRUPT', message: /no backup is intact/ })
    }, 2),
  )

  it(
    'exceeds the incarnation of every disk, and refuses disks of two clusters or without a backup',
    afterPuts(async (machine, disk) => {
      machine.data.at('meta').wipe()
      const [seen, foreign] = [diskOf(machine.clusterId, 700_000), diskOf('f'.repeat(32), 1)]
      assert.ok((await restore(machine, {}, [disk, seen])).clusterIncarnation > 700_000)
      await assert.rejects(restore(machine, {}, [seen]), { code: 'NOT_FOUND' })
      await assert.rejects(restore(machine, {}, [disk, foreign]), { code: 'WRONG_CLUSTER' })
      foreign.backups.copyFrom(disk.backups)
      await assert.rejects(restore(machine, {}, [foreign]), { code: 'WRONG_CLUSTER' })
    }),
  )

  it(
    'finishes after an interruption at each rename, and then refuses to repeat itself',
    afterPuts(async (machine) => {
      for (const failing of ['meta', 'meta.restoring']) {
        const [data, state] = [machine.data.copy().port(entropy), await newState()]
        const rename = (from: string, to: string) =>
          from === failing ? Promise.reject(new Error('killed')) : data.rename(from, to)
        await assert.rejects(restore(machine, { data: { ...data, rename }, state }), /killed/)
        await restore(machine, { data, state })
        assert.deepEqual(
          [await data.list(), (await metaIdentity(data))?.node],
          [['meta', 'meta.before-restore'], 'new'],
        )
        await assert.rejects(restore(machine, { data }), /already restored/)
      }
    }),
  )

  it(
    'never mixes two histories with the same terms, and takes the one that is named',
    onMachine({}, async (machine, cluster) => {
      await machine.put(1)
      await machine.stop()
      const copy = machine.data.copy()
      await machine.start()
      await machine.put(2)
      await machine.stop()
      const journal = { kind: 'journal', path: `/disk0/meta-backups/${machine.names('.hfj').at(-1)}` } as const
      await assert.rejects(restore(machine, { named: journal }, machine.disks, true), /running/)
      machine.data.copyFrom(copy)
      assert.equal((await restore(machine)).objects, 3, 'a directory that was rolled back')
      for (const storage of cluster.storages) storage.crash()
      machine.meta.start()
      const other = cluster.client('other', { sessions: false })
      for (let i = 0; i < 60; i++) await other.buckets.create(`other-${i}`)
      await cluster.sleep(3000)
      machine.meta.crash()
      const longer = await restore(machine)
      assert.equal(longer.objects, 1)
      assert.match(longer.warnings.join(), /hfj has changes up to entry \d+ that were not restored/)
      const named = await restore(machine, { named: journal }, machine.disks, true)
      assert.ok(named.objects === 3 && named.reachedIndex < longer.reachedIndex && named.isChosen)
      assert.ok(named.clusterIncarnation > 2 ** 16 + 2, 'it wins over any other restore of that history')
    }),
  )
})
