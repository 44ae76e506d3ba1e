/** The losses of disks, machines, the metadata and the site, each with the commands of docs/operating/recover.md. */

import { isStoreError } from '../../model/errors.ts'
import { exportSources, type Repair } from './testbed.ts'
import { delay, type Trial } from './trial.ts'

/** The journal may lack the changes of this time. */
const journalLagMs = 2000

function messageOf(error: unknown): string {
  if (!isStoreError(error) || error.code === 'INTERNAL') throw error
  return `${error.code}: ${error.message}`
}

/** Every object and flushed write must read before the operator acts, and after the repair. The volume is in use meanwhile. */
export async function survive(trial: Trial, what: string, lose: () => Promise<Repair> | undefined): Promise<void> {
  const { bucket, volume, promise } = trial
  const difference = async (): Promise<string | undefined> => {
    const error = await volume.crash()
    if (error !== undefined) return `the client of the volume got ${messageOf(error)}`
    return bucket.compare(await bucket.read()) ?? volume.check()
  }
  await volume.use()
  const repair = await lose()
  await delay(trial)
  const problem = await difference().catch(messageOf)
  if (problem !== undefined) throw new Error(`status said "${promise}", but after the loss of ${what}, ${problem}`)
  await volume.use()
  const failure = await repair?.().then(() => undefined, messageOf)
  await trial.judge({ command: `the repair of ${what}`, failure, difference }, promise)
}

export async function loseMetadata(trial: Trial): Promise<void> {
  const { testbed, bucket, volume } = trial
  await volume.use()
  await testbed.sleep(2 * journalLagMs)
  const sinceMs = testbed.nowMs() - journalLagMs
  const failure = await testbed.loseAndRestoreMetadata?.().then(() => undefined, messageOf)
  // A restore ends the client, so its error is no violation.
  await volume.crash()
  const difference = async (): Promise<string | undefined> =>
    bucket.compare(await bucket.read(), sinceMs) ?? volume.check(sinceMs)
  await trial.judge({ command: 'the restore from the journal', failure, difference }, trial.promise)
  await bucket.accept()
}

export async function loseSite(trial: Trial): Promise<void> {
  const { testbed, bucket, volume, status } = trial
  const sinceMs = testbed.nowMs() - Math.min(...(status.archives ?? []).map(({ point }) => point?.ageMs ?? Infinity))
  // Long enough for a further point, which then has the volume in use.
  await volume.use()
  await delay(trial)
  const hasVolume = volume.presentSinceMs < sinceMs - 1000
  const found = await testbed
    .withRestoredSite?.(async (store) => ({
      files: await bucket.read(store),
      ofVolume: hasVolume ? volume.compare(await volume.read(store), sinceMs - 1000) : undefined,
    }))
    .catch(messageOf)
  await volume.crash()
  await volume.read()
  const { files = {}, ofVolume } = typeof found === 'object' ? found : {}
  const failure = typeof found === 'string' ? found : undefined
  // The age was computed a moment before the status arrived.
  const difference = async (): Promise<string | undefined> => bucket.compare(files, sinceMs - 1000) ?? ofVolume
  await trial.judge({ command: 'the restore from the archive', failure, difference }, trial.promise)
}

export async function keepOnlyDisks(trial: Trial): Promise<void> {
  const { testbed, bucket, volume } = trial
  // It is left attached, with its last flushes only in its log.
  await volume.use()
  await volume.crash()
  await testbed.sleep(journalLagMs)
  const names = { bucket: bucket.name, volume: volume.name }
  // Replicas are whole on each machine, but stripes must then be decoded.
  const decodes = bucket.isCoded && (trial.status.tolerance?.machines ?? 0) > 0
  for (const source of exportSources) {
    if (source === 'all but one machine' && !decodes) continue
    const { failure, files = {}, image } = (await testbed.exportDisks?.(names, source)) ?? {}
    const difference = async (): Promise<string | undefined> => bucket.compare(files) ?? volume.compare(image)
    // Under writers, the disks have chunks that no journal names yet.
    const isEnough = source === 'all disks' || source === 'all but one machine'
    const promise = isEnough && !testbed.hasOtherWriters ? trial.promise : undefined
    await trial.judge({ command: `the export from ${source}`, failure, difference }, promise)
  }
  await volume.read()
}
