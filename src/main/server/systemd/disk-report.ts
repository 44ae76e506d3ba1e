/** Adds the state of the machine's disks to the result of `holdfast server --systemd`. */

import { plural, showName } from '../../../cli/format.ts'
import { createNodeClock } from '../../../drivers/system/clock.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import { findUnopened, type UnopenedDisk } from '../../../server/disks/unopened.ts'
import type { ClusterFile } from '../../local/cluster-file.ts'
import { openAsAdmin } from '../presets.ts'
import { readyWords } from '../ready-text.ts'
import type { Ready } from './start-unit.ts'

async function askCluster(dir: string, cluster: ClusterFile | undefined): Promise<UnopenedDisk[]> {
  if (cluster === undefined) throw new StoreError('NOT_FOUND', 'cluster.json cannot be read')
  if (cluster.s3 === undefined) throw new StoreError('NOT_FOUND', 'this machine has no admin key')
  const members = cluster.meta.map(({ address }) => address)
  const store = await openAsAdmin(dir, members)
  try {
    const limits = { timeoutMs: 10_000, adaptiveTimeout: true }
    return await findUnopened(createNodeClock(), cluster.storage, () => store.admin.disks.list(limits))
  } finally {
    await store.close()
  }
}

/** Never rejects, because the server runs whatever its disks do. */
export async function withDiskReport(ready: Ready, dir: string, cluster: ClusterFile | undefined): Promise<Ready> {
  const result = (unopenedDisks: readonly UnopenedDisk[] | null, text: string): Ready => ({
    json: { ...ready.json, unopenedDisks },
    text,
  })
  if (cluster?.witness !== undefined) return result([], ready.text)
  try {
    const unopened = await askCluster(dir, cluster)
    if (unopened.length === 0) return result([], ready.text)
    const text = ready.text.replace(readyWords, `holdfast runs, but cannot use ${plural(unopened.length, 'disk')}`)
    const lines = unopened.flatMap(({ path, reason, advice }) => [
      `The disk ${path} is not open: ${reason}`,
      `  ${advice}`,
    ])
    return result(unopened, [text, ...lines.map((line) => showName(line))].join('\n'))
  } catch (error) {
    const cause = showName(asStoreError(error, 'list the disks').message)
    return result(null, `${ready.text}\nThe disks were not checked (${cause}): run "holdfast disk ls" on a server.`)
  }
}
