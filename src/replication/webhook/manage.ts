/** Adds, lists and removes webhooks, together with the rules that buckets have for them. */

import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { JobLag } from '../../model/replication/jobs.ts'
import {
  arnOf,
  formatOf,
  formatSubscriptions,
  type Gap,
  type NotificationRule,
  openSubscriptions,
  parseWebhookState,
  type WebhookFormat,
  webhookNamePattern,
  webhookOf,
} from '../../model/replication/webhooks.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import { webhookFlow } from './runner.ts'
import { formatSecret, parseSecret, type WebhookSecret } from './secret.ts'

const kind = 'webhook'
const urlLengthMax = 4096
const tokenLengthMax = 8192

export interface NewWebhook extends WebhookSecret {
  readonly name: string
  /** A bucket that subscribes at once. */
  readonly subscription?:
    | (Pick<NotificationRule, 'events' | 'prefix' | 'suffix'> & { readonly bucket: string })
    | undefined
}

export interface WebhookEntry
  extends Pick<JobLag, 'name' | 'target' | 'state' | 'lagSeconds' | 'lagObjects' | 'error'> {
  readonly arn: string
  readonly format: WebhookFormat
  readonly buckets: readonly string[]
  readonly lastGap?: Gap | undefined
}

/** The part of a URL that may be shown. Throws INVALID_ARGUMENT, without repeating the URL. */
function targetOf({ url, ca }: WebhookSecret): string {
  const invalid = (advice: string): StoreError =>
    new StoreError('INVALID_ARGUMENT', `the URL of the webhook is not valid: ${advice}`)
  if (url.length > urlLengthMax) throw invalid(`use at most ${urlLengthMax} characters`)
  if (!/^https?:\/\/[^\s/]\S*$/i.test(url) || !URL.canParse(url))
    throw invalid('write http://HOST/PATH or https://HOST/PATH')
  const { origin, protocol, port, username, password } = new URL(url)
  if (port === '0') throw invalid('give a port above 0')
  if (ca !== undefined && protocol !== 'https:') throw invalid('a CA needs https')
  try {
    decodeURIComponent(`${username}:${password}`)
  } catch {
    throw invalid('write a "%" in the user name or password as %25')
  }
  return origin
}

function checkToken({ url, format, token }: WebhookSecret): void {
  if (token === undefined) return
  const invalid = (advice: string): StoreError =>
    new StoreError('INVALID_ARGUMENT', `the token of the webhook is not valid: ${advice}`)
  if (format !== 'minio') throw invalid('only the format minio sends one')
  if (token.length > tokenLengthMax || !/^[!-~][ -~]*$/.test(token))
    throw invalid(`use one line of 1 to ${tokenLengthMax} ASCII characters`)
  const { username, password } = new URL(url)
  if (username + password !== '') throw invalid('the URL has a user or a password, so remove those or the token')
}

/** Returns the target. Throws INVALID_ARGUMENT. */
function checkWebhook(name: string, secret: WebhookSecret): string {
  if (!webhookNamePattern.test(name)) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      `webhook name ${quote(name)} is not valid: use 1 to 64 letters, digits and "._-"`,
    )
  }
  const target = targetOf(secret)
  checkToken(secret)
  return target
}

/** Replaces the rules that the bucket has for one webhook. */
async function setRules(
  { buckets }: Store,
  bucket: string,
  webhook: string,
  own: readonly NotificationRule[],
  limits: CallLimits,
): Promise<void> {
  const { config, hidden } = await buckets.get(bucket, limits)
  if (hidden?.includes('notifications') === true) {
    const advice = 'use a key that has s3:GetBucketNotification'
    throw new StoreError('PERMISSION_DENIED', `the notification rules of bucket ${bucket} are not readable: ${advice}`)
  }
  const rules = [...(config.notifications ?? []).filter((rule) => webhookOf(rule) !== webhook), ...own]
  await buckets.configure(bucket, { notifications: rules.length === 0 ? null : rules }, limits)
}

/** If the bucket cannot subscribe, the webhook is not added either. */
export async function addWebhook(
  store: Store,
  { name, subscription, ...secret }: NewWebhook,
  limits: CallLimits,
): Promise<Pick<WebhookEntry, 'name' | 'arn' | 'target'>> {
  const [arn, target] = [arnOf(name), checkWebhook(name, secret)]
  const stored = { spec: formatSubscriptions([], secret.format), state: '', secret: formatSecret(secret) }
  await store.admin.jobs.create({ kind, name, bucket: '', target, flows: [webhookFlow(0, '')], ...stored }, limits)
  if (subscription === undefined) return { name, arn, target }
  const { bucket, ...filter } = subscription
  await setRules(store, bucket, name, [{ id: name, arn, ...filter }], limits).catch(async (error: unknown) => {
    // The caller's signal may be what has failed.
    await store.admin.jobs.remove({ kind, name }, { timeoutMs: 5000 }).catch(() => undefined)
    throw error
  })
  return { name, arn, target }
}

/**
 * Adds a webhook in MinIO's format, or gives it this URL and token. It then keeps its buckets, its waiting events and its
 * signing secret. Several machines may do this at once.
 */
export async function ensureMinioWebhook(
  store: Store,
  { name, ...given }: Pick<NewWebhook, 'name' | 'url' | 'token' | 'signingSecret'>,
  limits: CallLimits,
): Promise<'added' | 'updated' | 'unchanged'> {
  const { jobs } = store.admin
  const wanted = { ...given, format: 'minio' } as const
  const target = checkWebhook(name, wanted)
  if (!(await jobs.list(limits)).jobs.some((job) => job.kind === kind && job.name === name)) {
    try {
      await addWebhook(store, { name, ...wanted }, limits)
      return 'added'
    } catch (error) {
      if (asStoreError(error, 'add the webhook').code !== 'ALREADY_EXISTS') throw error
    }
  }
  if (formatOf((await jobs.get({ kind, name }, limits)).spec) !== 'minio') {
    const advice = `to replace it, run "holdfast webhook rm ${name}" and restart the server`
    throw new StoreError('ALREADY_EXISTS', `webhook ${name} has the format s3, and stays as it is: ${advice}`)
  }
  const before = await jobs.secret({ kind, name }, limits).then(parseSecret, (error: unknown) => {
    // The master key was replaced, so the webhook needs a new secret.
    if (asStoreError(error, 'read the secret').details.reason === 'no-master-key') return undefined
    throw error
  })
  if (before?.url === wanted.url && before.token === wanted.token) return 'unchanged'
  const ca = target.startsWith('https:') ? before?.ca : undefined
  const secret = formatSecret({ ...wanted, ca, signingSecret: (before ?? wanted).signingSecret })
  await jobs.change({ kind, name }, { target, secret }, limits)
  return 'updated'
}

/** The rules go first, so that no bucket keeps one that has no effect. Resolves to the buckets that had subscribed. */
export async function removeWebhook(store: Store, name: string, limits: CallLimits): Promise<string[]> {
  const { spec, state } = await store.admin.jobs.get({ kind, name }, limits)
  const buckets = openSubscriptions(spec, state).map(({ bucket }) => bucket)
  for (const bucket of buckets) {
    await setRules(store, bucket, name, [], limits).catch((error: unknown) => {
      if (asStoreError(error, 'remove the rules').code !== 'NOT_FOUND') throw error
    })
  }
  await store.admin.jobs.remove({ kind, name }, limits)
  return buckets
}

/** Removes the rules of one bucket. The webhook goes too, unless other buckets subscribe to it. */
export async function unsubscribe(store: Store, bucket: string, name: string, limits: CallLimits): Promise<void> {
  const subscribers = async (): Promise<string[]> => {
    const { spec, state } = await store.admin.jobs.get({ kind, name }, limits)
    return openSubscriptions(spec, state).map((one) => one.bucket)
  }
  if (!(await subscribers()).includes(bucket))
    throw new StoreError('NOT_FOUND', `bucket ${bucket} has no rule for webhook ${quote(name)}`)
  await setRules(store, bucket, name, [], limits)
  if ((await subscribers()).every((one) => one === bucket)) await store.admin.jobs.remove({ kind, name }, limits)
}

export async function listWebhooks({ admin }: Store, limits: CallLimits): Promise<WebhookEntry[]> {
  const [{ jobs }, lags] = await Promise.all([admin.jobs.list(limits), admin.jobs.lag(limits)])
  return lags.flatMap(({ kind: of, name, target, state, lagSeconds, lagObjects, error }) => {
    const job = jobs.find((one) => one.kind === kind && one.name === name)
    if (of !== kind || job === undefined) return []
    const buckets = openSubscriptions(job.spec, job.state).map(({ bucket }) => bucket)
    const { lastGap } = parseWebhookState(job.state)
    return {
      name,
      arn: arnOf(name),
      format: formatOf(job.spec),
      target,
      buckets,
      state,
      lagSeconds,
      lagObjects,
      error,
      lastGap,
    }
  })
}
