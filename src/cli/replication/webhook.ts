/** `webhook`: the addresses that receive S3 event notifications. A generated signing secret is printed once. */

import { randomBytes, X509Certificate } from 'node:crypto'
import { type Command, Option } from 'commander'
import { webhookSecretVariable } from '../../config/environment.ts'
import { StoreError } from '../../model/errors.ts'
import { checkBucketName, quote } from '../../model/names.ts'
import { type EventType, eventTypes, type WebhookFormat, webhookFormats } from '../../model/replication/webhooks.ts'
import type { NewWebhook, WebhookEntry } from '../../replication/webhook/manage.ts'
import { collect } from '../access/users.ts'
import { type CommonOptions, environmentOf, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { readFlagFile } from '../flag-file.ts'
import { examples, plural, showName, showTime, table } from '../format.ts'
import { showLag } from './lag-tables.ts'

interface AddFlags extends CommonOptions {
  readonly url: string
  readonly urlCa?: string
  readonly secretFile?: string
  readonly format?: WebhookFormat
  readonly tokenFile?: string
  readonly bucket?: string
  readonly prefix?: string
  readonly suffix?: string
  readonly events?: readonly string[]
}

const manage = () => import('../../replication/webhook/manage.ts')

/** Only the certificates, so that a private key in the same text is not stored. `source` names the text in the error. */
export function certificatesIn(text: string, source: string): string {
  const blocks = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? ['']
  try {
    return blocks.map((block) => new X509Certificate(block).toString()).join('')
  } catch (error) {
    throw new StoreError('USAGE', `${source} is not a certificate in PEM format`, { cause: error })
  }
}

function readCa(path: string): string {
  return certificatesIn(readFlagFile('--url-ca', path), `--url-ca ${quote(path)}`)
}

export function newSigningSecret(): string {
  return randomBytes(32).toString('hex')
}

/** Undefined if none is given. */
function givenSecret({ secretFile }: AddFlags, surroundings: Surroundings): string | undefined {
  const inherited = environmentOf(surroundings)[webhookSecretVariable] || undefined
  const secret = secretFile === undefined ? inherited : readFlagFile('--secret-file', secretFile).trim()
  if (secret === undefined || /^[!-~]{16,256}$/.test(secret)) return secret
  const source = secretFile === undefined ? webhookSecretVariable : quote(secretFile)
  throw new StoreError('USAGE', `the secret in ${source} is not valid: use 16 to 256 ASCII characters without spaces`)
}

function eventOf(text: string): EventType {
  const event = eventTypes.find((type) => type === text || type === `s3:${text}`)
  if (event !== undefined) return event
  throw new StoreError('USAGE', `--events ${quote(text)} is unknown: use ${eventTypes.join(', ')}`)
}

function subscriptionOf({ bucket, prefix, suffix, events }: AddFlags): NewWebhook['subscription'] {
  if (bucket === undefined) {
    if ((prefix ?? suffix ?? events) === undefined) return undefined
    throw new StoreError('USAGE', '--prefix, --suffix and --events select the events of one bucket: give --bucket')
  }
  checkBucketName(bucket)
  const given = events?.flatMap((list) => list.split(',')).map(eventOf)
  const wanted = [...new Set(given ?? eventTypes.filter((type) => type.endsWith('*')))]
  return { bucket, events: wanted, ...(prefix && { prefix }), ...(suffix && { suffix }) }
}

function add(surroundings: Surroundings, name: string, flags: AddFlags): Promise<void> {
  const subscription = subscriptionOf(flags)
  const ca = flags.urlCa === undefined ? undefined : readCa(flags.urlCa)
  const given = givenSecret(flags, surroundings)
  const signingSecret = given ?? newSigningSecret()
  const { url, format, tokenFile } = flags
  const token = tokenFile === undefined ? undefined : readFlagFile('--token-file', tokenFile).trim()
  return runWithStore(surroundings, flags, async (run) => {
    const { addWebhook } = await manage()
    const added = await addWebhook(run.store, { name, url, ca, signingSecret, format, token, subscription }, run.limits)
    const rows = [
      ['webhook', name],
      ['target', added.target],
      ['ARN', added.arn],
      ['bucket', flags.bucket ?? 'none yet: subscribe with PutBucketNotificationConfiguration'],
      ...(given === undefined ? [['signing secret', signingSecret]] : []),
    ]
    const note = given === undefined ? '\nStore the signing secret now. It is not shown again.' : ''
    const buckets = flags.bucket === undefined ? [] : [flags.bucket]
    run.result({ ...added, buckets, ...(given === undefined && { signingSecret }) }, table([], rows) + note)
  })
}

function remarksOf({ name, format, state, error, lastGap }: WebhookEntry): string[] {
  const gap =
    lastGap &&
    `events of bucket ${lastGap.bucket} after ${showTime(lastGap.fromMs)} UTC may be missing (${lastGap.reason})`
  const waiting = state === 'waiting' ? 'no replicator has taken it yet: check that "holdfast replicator" runs' : ''
  const unreported = format === 'minio' ? "it gets MinIO's format, and reads are not reported" : ''
  return [waiting, error, gap, unreported].flatMap((remark) => (remark ? showName(`${name}: ${remark}`) : []))
}

function showWebhooks(webhooks: readonly WebhookEntry[]): string {
  if (webhooks.length === 0) return 'there are no webhooks: add one with "holdfast webhook add NAME --url URL"'
  const rows = webhooks.map(({ name, target, state, lagSeconds, lagObjects, buckets }) => [
    name,
    target,
    state,
    showLag(lagSeconds),
    String(lagObjects),
    buckets.join(',') || '-',
  ])
  const header = ['NAME', 'TARGET', 'STATE', 'LAG', 'CHANGES', 'BUCKETS']
  return [table(header, rows, ['LAG', 'CHANGES']), ...webhooks.flatMap(remarksOf)].join('\n')
}

export function addWebhookCommands(program: Command, surroundings: Surroundings): void {
  const webhook = program.command('webhook').description('send S3 event notifications to HTTP endpoints')
  withCommon(webhook.command('add <name>'))
    .description('define an address that buckets can subscribe to, and show its signing secret')
    .requiredOption('--url <url>', 'http or https address that receives the events')
    .option('--url-ca <file>', "CA of the receiver's certificate (default: the system's CAs)")
    .option('--secret-file <file>', `signing secret (default: ${webhookSecretVariable}, or a generated one)`)
    .addOption(
      new Option('--format <format>', 'send events as Amazon S3 or as MinIO does (default: s3)').choices(
        webhookFormats,
      ),
    )
    .option('--token-file <file>', 'with --format minio: the token for the header Authorization')
    .option('--bucket <bucket>', 'subscribe this bucket')
    .option('--prefix <text>', 'only keys that start with this')
    .option('--suffix <text>', 'only keys that end with this')
    .option('--events <type,...>', 'only these events, for example s3:ObjectCreated:* (default: all)', collect)
    .addHelpText(
      'after',
      examples(
        'holdfast webhook add thumbnails --url https://app.example/events --bucket photos --suffix .jpg',
        'holdfast webhook add audit --url https://audit.example/s3 --secret-file audit.secret',
        'holdfast webhook add app --url https://app.example/minio --format minio --token-file app.token',
      ),
    )
    .action((name: string, flags: AddFlags) => add(surroundings, name, flags))
  withCommon(webhook.command('ls'))
    .description('list the webhooks with their buckets, lag and errors')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const webhooks = await (await manage()).listWebhooks(run.store, run.limits)
        run.result(webhooks, showWebhooks(webhooks))
      }),
    )
  withCommon(webhook.command('rm <name>'))
    .description("remove a webhook, its buckets' rules for it, and its undelivered events")
    .action((name: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const buckets = await (await manage()).removeWebhook(run.store, name, run.limits)
        run.result({ name, buckets }, `removed webhook ${name} and its rules in ${plural(buckets.length, 'bucket')}`)
      }),
    )
  const switches = [
    ['pause', true, 'stop the delivery; events wait in the change feeds of the buckets'],
    ['resume', false, 'continue the delivery of a paused webhook'],
  ] as const
  for (const [verb, paused, description] of switches) {
    withCommon(webhook.command(`${verb} <name>`))
      .description(description)
      .action((name: string, flags: CommonOptions) =>
        runWithStore(surroundings, flags, async (run) => {
          await run.store.admin.jobs.change({ kind: 'webhook', name }, { paused }, run.limits)
          run.result({ name, paused }, `webhook ${name} is ${verb}d`)
        }),
      )
  }
}
