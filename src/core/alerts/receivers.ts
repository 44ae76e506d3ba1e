/** What the receivers of a URL accept, and how they say that a message was dropped (docs/operating/alerts.md). */

import { utf8 } from '../../base/bytes.ts'
import type { AlertFormat } from '../../model/alerts/targets.ts'
import type { Message } from './message.ts'
import { type SizeLimit, textWithin } from './shorten.ts'

export interface Body {
  readonly type: string
  readonly body: string
}

/** Slack makes mentions from angle brackets. Services that copy its format also make them from a plain `@`. */
function slackText(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;').replaceAll('@', '@\u200b')
}

/** Discord's limit, which is the lowest among the services that take Slack's format. */
const slackLimit: SizeLimit = { max: 2000, sizeOf: (text) => slackText(text).length }
/** ntfy turns a body of 4,096 bytes into an attachment, or refuses it. Teams takes more. */
const textLimit: SizeLimit = { max: 4000, sizeOf: (text) => utf8(text).length }
/** For a receiver that has refused the usual size. */
const briefMax = 900

function fitted({ title, paragraphs }: Message, { max, sizeOf }: SizeLimit, isBrief: boolean): string {
  const room = (isBrief ? briefMax : max) - sizeOf(`${title}\n\n\n`)
  return `${title}\n\n${textWithin(paragraphs, { max: room, sizeOf })}\n`
}

/** A workflow of Teams answers 202 to any body, but posts only the Adaptive Cards in it. */
function teamsFields(url: string, message: Message): object {
  if (!/\/workflows\/[^/?]+\/triggers\/[^/?]+\/paths\/invoke/.test(url)) return {}
  // A TextRun is not read as Markdown, so the name of an object cannot become a link.
  const body = fitted(message, textLimit, false)
    .split('\n')
    .flatMap((text, at, lines) => {
      const inlines = [{ type: 'TextRun', text, ...(at === 0 && { weight: 'Bolder' }) }]
      return text === '' ? [] : { type: 'RichTextBlock', spacing: lines[at - 1] === '' ? 'Medium' : 'None', inlines }
    })
  const content = { type: 'AdaptiveCard', version: '1.2', body }
  return { type: 'message', attachments: [{ contentType: 'application/vnd.microsoft.card.adaptive', content }] }
}

export function bodyOf(format: AlertFormat, message: Message, { url = '', isBrief = false } = {}): Body {
  const { title, text, fields } = message
  if (format === 'text') return { type: 'text/plain; charset=utf-8', body: fitted(message, textLimit, isBrief) }
  const own =
    format === 'slack' ? { text: slackText(fitted(message, slackLimit, isBrief)) } : { title, text, ...fields }
  return { type: 'application/json', body: JSON.stringify({ ...own, ...teamsFields(url, message) }) }
}

/** The statuses with which receivers refuse a message that is too long. */
export function mayBeTooLong(status: number): boolean {
  return [400, 413, 422].includes(status)
}

/** Why the message reached no person, or the empty text. It never quotes `answer`, which may repeat the URL. */
export function refusalOf(status: number, answer: string): string {
  if (status < 200 || status >= 300) return `the receiver answered with HTTP status ${status}`
  // healthchecks.io and the connectors of Teams report these failures with status 200.
  if (answer.startsWith('OK (not found)')) return 'the monitor has no check with this URL'
  if (answer.startsWith('OK (rate limited)')) return 'the monitor ignored the call, because it is called too often'
  const teams =
    /^"?(?:Webhook message delivery failed|Microsoft Teams endpoint returned)(?:.*?HTTP error (\d{3}))?/.exec(answer)
  if (teams === null) return ''
  return `Teams did not post the message${teams[1] === undefined ? '' : ` (HTTP error ${teams[1]})`}`
}
