/** Finds and opens the other cluster of a replication rule. */

import { checkedCredentials } from '../../config/client-security.ts'
import { Profiles } from '../../config/profiles.ts'
import { readSmallFile } from '../../config/small-file.ts'
import { isAddress, metaAddresses } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import { checkBucketName, quote } from '../../model/names.ts'
import type { Job } from '../../model/replication/jobs.ts'
import type { Remote } from '../../replication/jobs/types.ts'
import { remoteOf, type Sources, sourcesOf, specOf } from '../../replication/rule/rule.ts'
import type { Store } from '../../sdk/api/types.ts'
import { environmentOf, type Run, type Surroundings } from '../context.ts'
import { secretOfKey } from '../shell/profile-security.ts'

/** An unreachable remote is reported after this time. */
const retryMs = 5_000

export interface RemoteFlags {
  readonly to: string
  readonly remoteCa?: string
  readonly remoteAccessKey?: string
}

/** The rule stores the text, because a replicator may run on a machine without the file. */
export function pemText(source: string): string {
  try {
    const text = source.includes('-----BEGIN') ? source : readSmallFile(source)
    if (text.includes('PRIVATE KEY-----')) throw new Error('it holds a private key')
    return text
  } catch (error) {
    throw new StoreError('USAGE', `cannot use the remote's CA: ${(error as Error).message}`, { cause: error })
  }
}

/** Reads `--to`. The local cluster's key and CA never stand in for the remote's. */
export async function chooseRemote(
  flags: RemoteFlags,
  surroundings: Surroundings,
): Promise<{ remote: Remote; bucket: string }> {
  const [, cluster, bucket] = /^(?:holdfast:\/\/)?@?([^/]+)\/([^/]+)\/?$/.exec(flags.to) ?? []
  if (cluster === undefined || bucket === undefined) {
    throw new StoreError(
      'USAGE',
      `--to ${quote(flags.to)} names no remote bucket: write PROFILE/BUCKET or HOST:PORT/BUCKET`,
    )
  }
  checkBucketName(bucket)
  const profile = cluster.includes(':') ? undefined : new Profiles(environmentOf(surroundings)).get(cluster)
  const meta = profile?.meta ?? metaAddresses(cluster)
  if (!meta.every(isAddress))
    throw new StoreError('USAGE', `--to ${quote(flags.to)} has no valid address: write HOST:PORT/BUCKET`)
  const id = flags.remoteAccessKey
  if (id === undefined && profile?.certificate !== undefined) {
    throw new StoreError(
      'USAGE',
      `profile ${quote(cluster)} has a certificate, and a rule needs a key: add --remote-access-key`,
    )
  }
  const credentials =
    id === undefined
      ? profile?.credentials
      : checkedCredentials(id, await secretOfKey(surroundings), '--remote-access-key', 'its secret (on stdin)')
  const ca = flags.remoteCa ?? profile?.ca
  return { remote: { meta, ca: ca === undefined ? undefined : pemText(ca), credentials }, bucket }
}

export async function withRemote<T>(run: Run, remote: Remote, work: (store: Store) => Promise<T>): Promise<T> {
  const options = { ...remote, meta: remote.meta.join(','), securityFromEnvironment: false, retryMs }
  const store = await run.surroundings.connect(options)
  try {
    return await work(store)
  } finally {
    await store.close()
  }
}

/** Uses the address and the key that the rule stores. */
export async function withBothSites<T>(run: Run, job: Job, work: (sources: Sources) => Promise<T>): Promise<T> {
  const remote = remoteOf(specOf(job), await run.store.admin.jobs.secret(job, run.limits))
  return withRemote(run, remote, (store) => work(sourcesOf(job, run.store, store)))
}
