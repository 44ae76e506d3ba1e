/** Sends one message to one target. */

import { utf8 } from '../../base/bytes.ts'
import type { Message } from '../../core/alerts/message.ts'
import { type Body, bodyOf, mayBeTooLong, refusalOf } from '../../core/alerts/receivers.ts'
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
  const bodyFor = (isBrief: boolean): Body =>
    format === undefined ? { type: 'text/plain', body: 'ok\n' } : bodyOf(format, message, { url, isBrief })
  const poster = env.openPoster({ url, ca })
  const post = async ({ type, body }: Body): Promise<{ status: number; refusal: string }> => {
    let answer = ''
    const headers = { 'content-type': type, 'user-agent': 'holdfast' }
    const status = await poster.post(headers, utf8(body), signal, (text) => void (answer = text))
    return { status, refusal: refusalOf(status, answer) }
  }
  try {
    const [usual, brief] = [bodyFor(false), bodyFor(true)]
    const first = await post(usual)
    // A receiver with an unknown limit passes the short test, and would then refuse each real alert.
    const { refusal } = mayBeTooLong(first.status) && brief.body !== usual.body ? await post(brief) : first
    return { isDelivered: refusal === '', error: refusal && `${refusal}${poster.via ?? ''}` }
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
