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

/** Every object must read before the operator acts, and after the repair. */
export async function survive(trial: Trial, what: string, lose: () => Promise<Repair> | undefined): Promise<void> {
  const { bucket, promise } = trial
  const difference = async (): Promise<string | undefined> => bucket.compare(await bucket.read())
  const repair = await lose()
  await delay(trial)
  const problem = await difference().catch(messageOf)
  if (problem !== undefined) throw new Error(`status said "${promise}", but after the loss of ${what}, ${problem}`)
  const failure = await repair?.().then(() => undefined, messageOf)
  await trial.judge({ command: `the repair of ${what}`, failure, difference }, promise)
}

export async function loseMetadata(trial: Trial): Promise<void> {
  const { testbed, bucket } = trial
  const sinceMs = testbed.nowMs() - journalLagMs
  const failure = await testbed.loseAndRestoreMetadata?.().then(() => undefined, messageOf)
  const difference = async (): Promise<string | undefined> => bucket.compare(await bucket.read(), sinceMs)
  await trial.judge({ command: 'the restore from the journal', failure, difference }, trial.promise)
  await bucket.accept()
}

export async function loseSite(trial: Trial): Promise<void> {
  const { testbed, bucket, status } = trial
  const sinceMs = testbed.nowMs() - Math.min(...(status.archives ?? []).map(({ point }) => point?.ageMs ?? Infinity))
  const found = await testbed.withRestoredSite?.((store) => bucket.read(store)).catch(messageOf)
  const failure = typeof found === 'string' ? found : undefined
  // The age was computed a moment before the status arrived.
  const difference = async (): Promise<string | undefined> =>
    bucket.compare(typeof found === 'object' ? found : {}, sinceMs - 1000)
  await trial.judge({ command: 'the restore from the archive', failure, difference }, trial.promise)
}

export async function keepOnlyDisks(trial: Trial): Promise<void> {
  const { testbed, bucket } = trial
  await testbed.sleep(journalLagMs)
  for (const source of exportSources) {
    const { failure, files = {} } = (await testbed.exportDisks?.(bucket.name, source)) ?? {}
    const difference = async (): Promise<string | undefined> => bucket.compare(files)
    // Under writers, the disks have chunks that no journal names yet.
    const promise = source === 'all disks' && !testbed.hasOtherWriters ? trial.promise : undefined
    await trial.judge({ command: `the export from ${source}`, failure, difference }, promise)
  }
}
