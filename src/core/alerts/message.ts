/** The text of an alert. Users' text reaches no header and causes no @-mention. */

import type { Alert, IncidentTimes, Observation } from '../../model/alerts/sync.ts'
import { adviceOf } from '../../model/health-codes.ts'
import { formatDate } from '../auth/dates.ts'
import { type News, rankOf } from './records.ts'
import { type Line, type Paragraph, textOf } from './shorten.ts'

/** A message details this many findings. */
const detailedMax = 8
/** An incident belongs to an alert if it was detected at most this long before. */
const incidentLeadMs = 120_000
/** The order in which lines stay in a message that must be shortened. */
const ranks = { head: 0, summary: 1, act: 2, runbook: 3, further: 4, footer: 5, detail: 6 } as const

export interface MessageContext {
  readonly clusterId: string
  /** The sender. */
  readonly machine: string
  readonly target: string
  readonly wallMs: number
  readonly consoleUrl?: string
  readonly observation?: Observation | undefined
}

export interface Message {
  readonly title: string
  readonly text: string
  /** The lines of `text`. */
  readonly paragraphs: readonly Paragraph[]
  /** The further fields of the format `json`. */
  readonly fields: Readonly<Record<string, unknown>>
}

function oneLine(text: string): string {
  return text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, ' ').toWellFormed()
}

function showTime(ms: number): string {
  return `${formatDate(ms).slice(0, 19).replace('T', ' ')} UTC`
}

/** The subjects of one finding share its summary. */
function distinct(alerts: readonly Alert[]): Alert[] {
  return [...new Map(alerts.map((alert) => [`${alert.code} ${alert.summary}`, alert])).values()]
}

function titleOf({ firing, resolved, effects = [], reason }: News, { clusterId, target }: MessageContext): string {
  const [first, ...others] = distinct(reason === 'resolved' ? resolved : firing)
  const prefix = `[holdfast ${clusterId.slice(0, 8)}]`
  if (reason === 'removed') return `${prefix} alert target ${target} was removed or replaced`
  if (first === undefined) return `${prefix} test of alert target ${target}`
  const worst = ['critical', 'warning'].find((one) => [...firing, ...effects].some(({ severity }) => severity === one))
  const state = reason === 'firing' ? (worst ?? first.severity) : reason === 'reminder' ? 'still open' : reason
  const where = first.machine && ` on ${first.machine}`
  const more = others.length === 0 ? '' : `, and ${others.length} more`
  return oneLine(`${prefix} ${first.isDrill === true ? 'drill, ' : ''}${state}: ${first.code}${where}${more}`)
}

function firingLines({ code, severity, sinceMs, summary, isDrill, page }: Alert): Line[] {
  const advice = adviceOf(code, page)
  const head = headLines(`${code} (${severity}), since ${showTime(sinceMs)}`, summary)
  const act = (text: string): Line[] => [...head, { text, rank: ranks.act }]
  if (isDrill === true) return act('A live drill is running. You get another message if this outlasts it.')
  if (advice === undefined) return act('What to do: run `holdfast doctor`.')
  const topic = advice.page.replace('.md', '').replace('#', '/')
  return [
    ...head,
    { text: `Check: ${advice.check}`, rank: ranks.detail },
    { text: `What to do: ${advice.act}`, rank: ranks.act },
    { text: `Done when: ${advice.verify}`, rank: ranks.detail },
    { text: `Runbook: \`holdfast help ${topic}\``, rank: ranks.runbook },
  ]
}

function resolvedLines({ code, sinceMs, endedMs, summary }: Alert): Line[] {
  const end = endedMs === undefined ? '' : ` and ended ${showTime(endedMs)}`
  return headLines(`Resolved: ${code}, which began ${showTime(sinceMs)}${end}`, `It was: ${summary}`)
}

function headLines(head: string, summary: string): Line[] {
  return [
    { text: head, rank: ranks.head },
    { text: summary, rank: ranks.summary, isCuttable: true },
  ]
}

/** The first finding is the reason for the message, so its facts precede those of the others. */
function leading(lines: Paragraph): Paragraph {
  return lines.map((line) => (line.rank < ranks.detail ? { ...line, rank: line.rank - ranks.detail } : line))
}

function openingOf({ reason }: News, target: string): Paragraph {
  const removal = [
    `The alert target ${target} was removed or replaced. This is the last message with its old settings.`,
    'If your team did not do that, replace the admin keys and add the target again. The audit log names the user.',
  ]
  const test = [`This is a test. Alerts of this cluster reach the target ${target}.`]
  return (reason === 'removed' ? removal : reason === 'test' ? test : []).map((text) => ({ text, rank: ranks.head }))
}

function incidentLine({ id, title, lastGoodMs, detectedMs, wholeMs }: IncidentTimes): string {
  const whole = wholeMs === 0 ? '' : `, fully replicated ${showTime(wholeMs)}`
  return `Incident ${id} (${title}): last healthy ${showTime(lastGoodMs)}, detected ${showTime(detectedMs)}${whole}`
}

function fieldsOf({ code, machine, severity, summary, sinceMs, endedMs, isDrill = false, page }: Alert): object {
  return { code, machine, severity, summary, sinceMs, endedMs, isDrill, advice: adviceOf(code, page) ?? null }
}

export function composeMessage(news: News, context: MessageContext): Message {
  const { clusterId, machine, target, wallMs, observation, consoleUrl } = context
  const beganMs = Math.min(...news.resolved.map(({ sinceMs }) => sinceMs))
  const incidents = observation?.incidents.filter(({ detectedMs }) => detectedMs >= beganMs - incidentLeadMs) ?? []
  const [firing, resolved] = [distinct(news.firing).map(firingLines), distinct(news.resolved).map(resolvedLines)]
  const findings = news.reason === 'resolved' ? [...resolved, ...firing] : [...firing, ...resolved]
  const effects = (news.effects ?? []).toSorted((a, b) => rankOf(b) - rankOf(a)).slice(0, detailedMax)
  const paragraphs = [
    openingOf(news, target),
    ...findings.slice(0, detailedMax).map((lines, at) => (at === 0 ? leading(lines) : lines)),
    findings.slice(detailedMax).flatMap(([head]) => (head ? { ...head, rank: ranks.further } : [])),
    effects.map(({ code, severity, summary }) => ({
      text: `Also ${code} (${severity}): ${summary}`,
      rank: severity === 'critical' ? ranks.head : ranks.further,
      isCuttable: true,
    })),
    incidents.map((incident) => ({ text: incidentLine(incident), rank: ranks.detail })),
    [
      ...(observation === undefined ? [] : [`Status: ${observation.summary}`]),
      ...(consoleUrl ? [`Console: ${consoleUrl}/`] : []),
      `Sent by machine ${machine} of cluster ${clusterId} at ${showTime(wallMs)}.`,
    ].map((text) => ({ text, rank: ranks.footer, isCuttable: true })),
  ].map((lines: Paragraph) => lines.map((line) => ({ ...line, text: oneLine(line.text) })))
  return {
    title: titleOf(news, context),
    text: textOf(paragraphs),
    paragraphs,
    fields: {
      status: news.reason,
      clusterId,
      machine,
      timeMs: wallMs,
      ...(consoleUrl && { consoleUrl }),
      firing: news.firing.map(fieldsOf),
      resolved: news.resolved.map(fieldsOf),
      incidents,
    },
  }
}
