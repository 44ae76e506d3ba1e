/** Exports the old, full disks while their servers run. The files must equal what the cluster serves, which matches the models. */

import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { exported, listOf } from '../../support/export.ts'
import { untilJournaled } from '../../support/server/journal.ts'
import type { Context, Feature } from '../types.ts'

const readersAtOnce = 8

export function exportFiles({ cluster, tally }: Context): Feature {
  async function restore(): Promise<void> {
    const { machines, store, root } = cluster
    const [out, keyFile] = [join(root, 'export'), join(machines[0]!.dir, 'security/master.key')]
    await untilJournaled(machines[0]!)
    // With stripes, the absent machine's members must be decoded.
    const disks = machines.slice(0, 2).flatMap((machine) => cluster.disksOf(machine))
    const flags = ['--disk', ...disks, '--into', out, '--master-key-file', keyFile, '--scratch', root]
    // The servers may be writing parity that has no name yet. Nothing else may make the export incomplete.
    const { failed, gaps } = await exported(flags, [0, 6])
    if (failed > 0 || gaps.length > 0)
      throw new Error(`the export has ${failed} failures, and lacks ${JSON.stringify(gaps)}`)
    // The judge of claims compares the image of its volume.
    const left = listOf(out).filter(({ bucket }) => bucket !== '_volumes')
    const served: string[] = []
    for (const { name } of await store.buckets.list())
      for await (const { key } of store.list(name)) served.push(`${name}/${key}`)
    const listed = left.map(({ bucket, key }) => `${bucket}/${key}`)
    if (served.length === 0 || listed.sort().join() !== served.sort().join())
      throw new Error(`the export has ${listed.length} keys, which differ from the cluster's ${served.length}`)
    const compare = async (): Promise<void> => {
      for (let line = left.pop(); line !== undefined; line = left.pop()) {
        const bytes = await (await store.get(line.bucket, line.key)).bytes()
        if (!readFileSync(join(out, line.file)).equals(bytes))
          throw new Error(`the export has wrong bytes in ${line.file}`)
      }
    }
    await Promise.all(Array.from({ length: readersAtOnce }, compare))
    rmSync(out, { recursive: true })
    tally.count('exported objects', served.length)
  }

  return { required: {}, restore }
}
