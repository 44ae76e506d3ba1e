/** `replication add` and `verify` for a destination that is an S3 store. */

import { readAwsKey } from '../../config/credentials/aws-key.ts'
import { isLoopbackHost, withoutBrackets } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import type { Job } from '../../model/replication/jobs.ts'
import { type AddressingStyle, parseS3Url } from '../../model/replication/s3-address.ts'
import type { Difference, Verified } from '../../replication/admin/verify.ts'
import { addOffsiteRule, replaceOffsiteRule } from '../../replication/offsite/add.ts'
import { credentialsOf, Destination } from '../../replication/offsite/destination.ts'
import { type VerifyOptions, verifyOffsiteRule } from '../../replication/offsite/verify.ts'
import { type RuleSpec, type S3Destination, specOf } from '../../replication/rule/rule.ts'
import type { S3Env } from '../../replication/s3/connection.ts'
import { environmentOf, type Run, suggestBucket, warn } from '../context.ts'
import { pemText, type RemoteFlags } from './remote.ts'
import { operatorOf } from './rules.ts'

export interface OffsiteFlags {
  readonly awsProfile?: string
  readonly addressing?: AddressingStyle
  readonly allowExisting?: boolean
  readonly allowUnencrypted?: boolean
  readonly tags: boolean
}

function usage(message: string): never {
  throw new StoreError('USAGE', message)
}

async function s3EnvOf({ surroundings }: Run): Promise<S3Env> {
  return (await surroundings.s3Env?.()) ?? usage('this program cannot reach another S3 store')
}

export async function addOffsite(
  run: Run,
  bucket: string,
  settings: Pick<RuleSpec, 'prefix' | 'twoWay' | 'deletes' | 'bytesPerSecond'>,
  flags: RemoteFlags & OffsiteFlags & { readonly replace?: boolean },
): Promise<void> {
  const url = parseS3Url(flags.to)
  if (url.bucket === '') usage('--to names no bucket: write https://HOST/BUCKET or https://HOST/BUCKET/PREFIX')
  if (settings.twoWay) usage('an S3 store has no change feed, so its rule is one-way: leave out --two-way')
  if (flags.remoteAccessKey !== undefined) {
    usage('--remote-access-key is for a cluster: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add --aws-profile')
  }
  const { credentials, region } = readAwsKey(flags.awsProfile, environmentOf(run.surroundings))
  const s3: S3Destination = {
    ...url,
    region,
    style: flags.addressing,
    ca: flags.remoteCa === undefined ? undefined : pemText(flags.remoteCa),
    allowsUnencrypted: flags.allowUnencrypted === true,
    copiesTags: flags.tags,
  }
  await suggestBucket(run, bucket, () => run.store.buckets.get(bucket, run.limits))
  const onWarning = (message: string): void => warn(run.surroundings, message)
  const rule = { ...settings, source: { store: run.store, bucket }, s3, credentials, onWarning }
  const store = flags.replace === true ? replaceOffsiteRule : addOffsiteRule
  await store({ ...rule, allowsExisting: flags.allowExisting === true }, await s3EnvOf(run), run.limits.signal)
  const [scheme, host = ''] = url.origin.replace(/:\d+$/, '').split('://')
  if (scheme === 'http' && !isLoopbackHost(withoutBrackets(host))) {
    onWarning('the objects cross the network in plain text: use https unless you trust it')
  }
}

/** `prepare` runs once the store has answered. */
export async function verifyOffsite(
  run: Run,
  job: Job,
  prepare: () => Promise<Job>,
  onDifference: (difference: Difference) => void,
  options: VerifyOptions,
): Promise<Verified> {
  const { s3, prefix } = specOf(job)
  const credentials = credentialsOf(await run.store.admin.jobs.secret(job, run.limits))
  const destination = new Destination(await s3EnvOf(run), s3 as S3Destination, prefix, { credentials })
  try {
    await destination.check(run.limits)
    return await verifyOffsiteRule(operatorOf(run), await prepare(), destination, onDifference, options)
  } finally {
    destination.close()
  }
}
