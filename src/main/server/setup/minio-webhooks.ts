/**
 * The webhooks that MINIO_NOTIFY_WEBHOOK_* define.
 *
 * Invariants: a faulty variable never stops a start. No warning repeats a URL or a token.
 */

import { newSigningSecret } from '../../../cli/replication/webhook.ts'
import type { Environment } from '../../../config/environment.ts'
import { minioWebhookVariable } from '../../../config/options/server.ts'
import { parseBoolean } from '../../../config/units.ts'
import { asStoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import type { Store } from '../../../sdk/api/types.ts'

export interface WebhookPreset {
  /** The variable that switches it on. */
  readonly variable: string
  readonly name: string
  /** Undefined if it is switched off. */
  readonly url: string | undefined
  readonly token: string | undefined
}

/** `_` is the id of MinIO's target whose variables have no suffix. */
export function readWebhooks(environment: Environment, warnings: string[]): WebhookPreset[] {
  const given = Object.keys(environment).filter((name) => minioWebhookVariable.test(name) && environment[name])
  const suffixes = [...new Set(given.map((name) => minioWebhookVariable.exec(name)?.[1] ?? ''))].sort()
  const presets: WebhookPreset[] = []
  for (const suffix of suffixes) {
    const nameOf = (part: string): string => `MINIO_NOTIFY_WEBHOOK_${part}${suffix}`
    // An env file from Windows leaves a carriage return.
    const valueOf = (part: string): string | undefined => environment[nameOf(part)]?.trim() || undefined
    const [variable, name] = [nameOf('ENABLE'), suffix.slice(1).toLowerCase() || '_']
    const [isOn, url] = [parseBoolean(valueOf('ENABLE') ?? ''), valueOf('ENDPOINT')]
    const twin = presets.find((one) => one.name === name)
    if (isOn === undefined) warnings.push(`webhook ${quote(name)} is not set up: set ${variable} to on or off`)
    else if (isOn && url === undefined) warnings.push(`webhook ${quote(name)} is not set up: set ${nameOf('ENDPOINT')}`)
    else if (twin !== undefined)
      warnings.push(`${variable} is ignored, because ${twin.variable} names the same webhook: use another id`)
    else presets.push({ variable, name, url: isOn ? url : undefined, token: valueOf('AUTH_TOKEN') })
  }
  return presets
}

/** Resolves to a line for the operator, if there is news. */
export async function applyWebhook(
  store: Store,
  { variable, name, url, token }: WebhookPreset,
  signal: AbortSignal,
): Promise<string | undefined> {
  const limits = { timeoutMs: 10_000, adaptiveTimeout: true, signal }
  const { ensureMinioWebhook, listWebhooks } = await import('../../../replication/webhook/manage.ts')
  if (url === undefined) {
    const found = (await listWebhooks(store, limits)).find((one) => one.name === name)
    if (found?.format !== 'minio' || found.state === 'paused') return undefined
    return `warning: ${variable} is off, but webhook ${name} still gets events: run "holdfast webhook rm ${name}"`
  }
  try {
    const outcome = await ensureMinioWebhook(store, { name, url, token, signingSecret: newSigningSecret() }, limits)
    return outcome === 'unchanged' ? undefined : `${variable}: ${outcome} webhook ${name}`
  } catch (error) {
    const { code, message } = asStoreError(error, 'set up the webhook')
    if (code !== 'INCOMPATIBLE_VERSION') throw error
    return `warning: ${variable} has no effect yet: ${message}, and restart this server`
  }
}
