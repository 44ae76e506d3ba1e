/** Replication rules and migrations. The forms' fields become the flags of the commands, which load at their first use. */

import type { Run } from '../../cli/context.ts'
import { showPass, showProgress } from '../../cli/migrate/text.ts'
import type { AddFlags } from '../../cli/replication/actions.ts'
import { isAddress, metaAddresses } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import { checkBucketName } from '../../model/names.ts'
import { addressingStyles, parseS3Url } from '../../model/replication/s3-address.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { MigrationView, ParkedPage, TaskView } from '../protocol.ts'
import type { Input } from '../routes/input.ts'
import type { Call } from '../routes/route.ts'
import { caFlag, commandRun, given, keyOf, quietly, type RemoteKey } from './commands.ts'

const parkedMax = 100

const rules = () => import('../../cli/replication/actions.ts')
const migrations = () => import('../../cli/migrate/actions.ts')

/** A command on the rule or migration of `bucket`. */
function onBucket(
  view: TaskView['view'],
  title: string,
  command: (run: Run, bucket: string, input: Input) => Promise<void>,
): Call {
  return (store, input, _limits, { tasks, remotes }) => {
    const bucket = input.userBucket()
    return tasks.start(view, `${title} ${bucket}`, (io) => command(commandRun(store, remotes, io), bucket, input))
  }
}

function offsiteFlags(input: Input): AddFlags {
  const to = input.text('url').trim()
  // Any other text would name a cluster or a profile.
  parseS3Url(to)
  return {
    to,
    ...(input.optional('addressing') !== '' && { addressing: input.oneOf('addressing', addressingStyles) }),
    allowExisting: input.flag('allowExisting'),
    allowUnencrypted: input.flag('allowUnencrypted'),
    tags: input.flag('tags'),
  }
}

/** Every address gets a port, because the command takes a name without one for a profile. */
function clusterFlags(input: Input, key: RemoteKey | undefined): AddFlags {
  const [meta, bucket] = [metaAddresses(input.text('address')), input.text('remoteBucket').trim()]
  if (meta.length === 0 || !meta.every(isAddress)) {
    throw new StoreError('INVALID_ARGUMENT', 'the address is not valid: write HOST or HOST:PORT')
  }
  checkBucketName(bucket)
  const to = `${meta.join(',')}/${bucket}`
  return { to, twoWay: input.flag('twoWay'), tags: true, ...(key && { remoteAccessKey: key.accessKeyId }) }
}

export const addRule: Call = (store, input, _limits, { tasks, remotes }) => {
  const bucket = input.userBucket()
  const isOffsite = input.oneOf('kind', ['cluster', 's3']) === 's3'
  const key = isOffsite || input.optional('accessKeyId') !== '' ? keyOf(input) : undefined
  const flags: AddFlags = {
    ...(isOffsite ? offsiteFlags(input) : clusterFlags(input, key)),
    ...given(input, 'rate'),
    ...caFlag(input),
    prefix: input.optional('prefix'),
    deletes: input.flag('deletes'),
    replace: input.flag('replace'),
  }
  return tasks.start('replication', `Add the rule of ${bucket}`, async (io) =>
    (await rules()).add(quietly(commandRun(store, remotes, io, key)), bucket, flags),
  )
}

export const pauseRule: Call = onBucket('replication', 'Pause the rule of', async (run, bucket) =>
  (await rules()).pause(quietly(run), bucket),
)

export const resumeRule: Call = onBucket('replication', 'Resume the rule of', async (run, bucket, input) =>
  (await rules()).resume(quietly(run), bucket, { force: input.flag('force') }),
)

export const verifyRule: Call = onBucket('replication', 'Verify the copy of', async (run, bucket, input) =>
  (await rules()).verify(run, bucket, { repair: input.flag('repair') }),
)

export const removeRule: Call = onBucket('replication', 'Remove the rule of', async (run, bucket, input) =>
  (await rules()).remove(quietly(run), bucket, { force: input.flag('force') }),
)

export async function listParked(store: Store, input: Input, limits: CallLimits): Promise<ParkedPage> {
  const job = { kind: input.oneOf('kind', ['replication', 'migration']), name: input.userBucket() }
  const parked: ParkedPage['parked'][number][] = []
  for await (const { key, versionId, reason } of store.admin.jobs.notes(job, 'parked', limits)) {
    if (parked.length === parkedMax) return { parked, more: true }
    parked.push({ key, versionId: versionId.replace(/^(in|out):/, ''), reason })
  }
  return { parked, more: false }
}

export async function listMigrations(store: Store, _input: Input, limits: CallLimits): Promise<MigrationView[]> {
  const { jobs } = await store.admin.jobs.list(limits)
  const { statusOf } = await import('../../replication/migration/admin/status.ts')
  return jobs
    .filter(({ kind }) => kind === 'migration')
    .map((job) => {
      const status = statusOf(job)
      const { bucket, source, state, error, copied, parked, lastPass, done, total, perSecond } = status
      const isMeasured = perSecond !== null && done !== null && total !== null && total.bytes > 0
      return {
        bucket,
        source,
        state,
        error,
        copied,
        parked,
        progress: perSecond === null ? '' : showProgress(status).split('  ').slice(1).join(' · '),
        share: isMeasured ? Math.min(1, done.bytes / total.bytes) : null,
        lastPass: lastPass && { endedMs: lastPass.endedMs, text: showPass(lastPass) },
      }
    })
}

/** `plan` or `start`. A URL without a bucket needs `all`. */
export function fromSource(action: 'plan' | 'start'): Call {
  return (store, input, _limits, { tasks, remotes }) => {
    const from = input.text('url').trim()
    const source = parseS3Url(from)
    const key = keyOf(input)
    const { bucket, ...pace } = given(input, 'bucket', 'concurrency', 'interval')
    // `all: false` would take a running migration out of those that were started together.
    const all = input.flag('all') ? { all: true } : {}
    const flags = { from, ...all, quick: input.flag('quick'), ...pace, ...caFlag(input) }
    const title = `${action === 'plan' ? 'Plan' : 'Start'} the migration of ${bucket ?? (source.bucket || source.origin)}`
    return tasks.start('migrations', title, async (io) =>
      (await migrations())[action](commandRun(store, remotes, io, key), bucket, flags),
    )
  }
}

export const verifyMigration: Call = onBucket('migrations', 'Verify the migration of', async (run, bucket, input) =>
  (await migrations()).verify(run, bucket, { deep: input.flag('deep') }),
)

export const finishMigration: Call = onBucket('migrations', 'Finish the migration of', async (run, bucket, input) =>
  (await migrations()).finish(run, bucket, {
    skipParked: input.flag('skipParked'),
    ignoreCount: input.flag('ignoreCount'),
  }),
)

export const cancelMigration: Call = onBucket('migrations', 'Cancel the migration of', async (run, bucket) =>
  (await migrations()).cancel(run, bucket, {}),
)
