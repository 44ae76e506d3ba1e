/** Where the ageing test keeps its archive: in another `holdfast server`, or on a disk that comes and goes. */

import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { folders } from '../../../src/core/archive/names.ts'
import { archiveBucket, ArchiveSite } from '../../support/archive/site.ts'
import { peerOf } from '../../support/peers/peers.ts'
import type { Running } from '../../support/processes.ts'
import type { TestMachine } from '../../support/server/machines.ts'
import type { Context, Feature } from '../types.ts'

export interface ArchiveStore extends Pick<Feature, 'required' | 'loops'> {
  /** Also exports the master key. */
  add(flags: string): Promise<void>
  packSizes(): Promise<Map<string, number>>
  restore(spare: TestMachine): Running
  /** Runs between the restore and the takeover. */
  beforeTakeover?(spare: TestMachine): Promise<unknown>
  close?(): Promise<void>
}

export function inBucket({ cluster }: Context): ArchiveStore {
  const vault = cluster.add('vault')
  let site: ArchiveSite
  return {
    required: {},
    add: async (settings) => {
      const flags = ['--init', '--single', '--s3-tls', 'off', '--backup-interval', '1m']
      await cluster.start(vault, flags, { HOLDFAST_GC_GRACE: '10s' })
      const s3 = vault.file.s3!
      site = new ArchiveSite(
        peerOf(new URL(s3.endpoint).host, s3, async () => undefined),
        join(cluster.root, 'master.key'),
      )
      await site.add(cluster.machines[0]!, settings)
    },
    packSizes: async () => {
      const sizes = new Map<string, number>()
      await vault.withStore(async (store) => {
        for await (const { key, size } of store.list(archiveBucket, { prefix: folders.packs })) sizes.set(key, size)
      })
      return sizes
    },
    restore: (spare) => site.restore(spare, '--single'),
    close: () => site.peer.stop(),
  }
}

/** The disk is a bind mount, which ends with the run's mount namespace. */
export function inDirectory({ cluster, tally, random }: Context): ArchiveStore {
  const [disk, path, keyFile] = ['archive-disk', 'archive', 'master.key'].map((name) => join(cluster.root, name)) as [
    string,
    string,
    string,
  ]
  const mount = (): unknown => execFileSync('mount', ['--bind', disk, path])
  const unmount = (): unknown => execFileSync('umount', ['--lazy', path])
  const takeAway = async (signal: AbortSignal): Promise<void> => {
    await delay(15_000, undefined, { signal }).catch(() => undefined)
    if (signal.aborted) return
    unmount()
    await delay(500 + random.below(5500))
    if (readdirSync(path).length > 0) throw new Error(`the empty mount point has got ${readdirSync(path).join()}`)
    mount()
    tally.count('unmounts of the archive')
  }
  return {
    required: { 'unmounts of the archive': [2, 1] },
    loops: [{ pauseMs: 0, step: takeAway }],
    add: async (settings) => {
      for (const folder of [disk, path]) mkdirSync(folder)
      mount()
      await cluster.machines[0]!.ok(`master-key export ${keyFile}`)
      await cluster.machines[0]!.ok(`archive add --to ${path} --shared-filesystem --away 1d ${settings}`)
    },
    packSizes: async () => {
      const names = readdirSync(disk, { recursive: true, encoding: 'utf8' }).filter((name) =>
        /^packs\/..\/./.test(name),
      )
      return new Map(names.map((name) => [name, statSync(join(disk, name), { throwIfNoEntry: false })?.size ?? 0]))
    },
    restore: (spare) =>
      spare.adopt(spare.spawn(['--restore', '--from', path, '--master-key-file', keyFile, '--single'])),
    // A directory's clock confirms no time.
    beforeTakeover: (spare) => spare.ok('clock confirm --yes'),
    close: async () => void unmount(),
  }
}
