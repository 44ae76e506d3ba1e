/** Sends one message to one target. */

import { utf8 } from '../../base/bytes.ts'
import { bodyOf, type Message } from '../../core/alerts/message.ts'
import { alertLimits, type AlertTargetSettings, smtpServerOf } from '../../model/alerts/targets.ts'
import { isStoreError } from '../../model/errors.ts'
import type { AlertEnv } from './ports.ts'

const errorLengthMax = 300
const noAnswer = `no answer within ${alertLimits.sendMs / 1000} s`

export interface Sent {
  readonly isDelivered: boolean
  /** Also set if only some recipients were refused. It never holds a secret. */
  readonly error: string
}

async function transmit(
  env: AlertEnv,
  settings: AlertTargetSettings,
  message: Message,
  signal: AbortSignal,
): Promise<Sent> {
  const { url, format, ca, smtp, password, from = '', mail: to = [] } = settings
  if (url === undefined) {
    const mail = { server: smtpServerOf(smtp), password, ca, from, to, subject: message.title, text: message.text }
    const refused = await env.sendMail(mail, signal)
    return { isDelivered: true, error: refused.length === 0 ? '' : `the mail server refused ${refused.join(', ')}` }
  }
  // A heartbeat tells an outside service nothing about the cluster.
  const { type, body } = format === undefined ? { type: 'text/plain', body: 'ok\n' } : bodyOf(format, message)
  const poster = env.openPoster({ url, ca })
  try {
    const status = await poster.post({ 'content-type': type, 'user-agent': 'holdfast' }, utf8(body), signal)
    const isDelivered = status >= 200 && status < 300
    return {
      isDelivered,
      error: isDelivered ? '' : `the receiver answered with HTTP status ${status}${poster.via ?? ''}`,
    }
  } catch (error) {
    if (signal.aborted) return { isDelivered: false, error: `${noAnswer}${poster.via ?? ''}`.slice(0, errorLengthMax) }
    throw error
  } finally {
    poster.close()
  }
}

/** Never rejects. */
export async function send(env: AlertEnv, settings: AlertTargetSettings, message: Message): Promise<Sent> {
  const limit = new AbortController()
  const timer = env.clock.after(alertLimits.sendMs, () => limit.abort())
  try {
    return await transmit(env, settings, message, limit.signal)
  } catch (cause) {
    // Any other error may quote the URL.
    const reason = isStoreError(cause) ? cause.message : `the request failed (${(cause as Error).name})`
    const error = limit.signal.aborted ? noAnswer : reason
    return { isDelivered: false, error: error.replace(/[^ -~]+/g, ' ').slice(0, errorLengthMax) }
  } finally {
    timer.cancel()
  }
}
