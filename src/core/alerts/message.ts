/** The text of an alert, and its forms for each kind of target. Users' text reaches no header and causes no @-mention. */

import type { Alert, IncidentTimes, Observation } from '../../model/alerts/sync.ts'
import type { AlertFormat } from '../../model/alerts/targets.ts'
import { adviceOf } from '../../model/health-codes.ts'
import { formatDate } from '../auth/dates.ts'
import type { News } from './records.ts'

/** A message details this many findings. */
const detailedMax = 8
/** An incident belongs to an alert if it was detected at most this long before. */
const incidentLeadMs = 120_000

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
  if (first === undefined) return `${prefix} test of alert target ${target}`
  const worst = ['critical', 'warning'].find((one) => [...firing, ...effects].some(({ severity }) => severity === one))
  const state = reason === 'firing' ? (worst ?? first.severity) : reason === 'reminder' ? 'still open' : reason
  const where = first.machine && ` on ${first.machine}`
  const more = others.length === 0 ? '' : `, and ${others.length} more`
  return oneLine(`${prefix} ${first.isDrill === true ? 'drill, ' : ''}${state}: ${first.code}${where}${more}`)
}

function firingLines({ code, severity, sinceMs, summary, isDrill }: Alert): string[] {
  const advice = adviceOf(code)
  const head = [`${code} (${severity}), since ${showTime(sinceMs)}`, summary]
  if (isDrill === true) return [...head, 'A live drill is running. You get another message if this outlasts it.']
  if (advice === undefined) return [...head, 'What to do: run `holdfast doctor`.']
  const topic = advice.page.replace('.md', '').replace('#', '/')
  const steps = [`Check: ${advice.check}`, `What to do: ${advice.act}`, `Done when: ${advice.verify}`]
  return [...head, ...steps, `Runbook: \`holdfast help ${topic}\``]
}

function resolvedLines({ code, sinceMs, endedMs, summary }: Alert): string[] {
  const end = endedMs === undefined ? '' : ` and ended ${showTime(endedMs)}`
  return [`Resolved: ${code}, which began ${showTime(sinceMs)}${end}`, `It was: ${summary}`]
}

function incidentLine({ id, title, lastGoodMs, detectedMs, wholeMs }: IncidentTimes): string {
  const whole = wholeMs === 0 ? '' : `, fully replicated ${showTime(wholeMs)}`
  return `Incident ${id} (${title}): last healthy ${showTime(lastGoodMs)}, detected ${showTime(detectedMs)}${whole}`
}

function fieldsOf({ code, machine, severity, summary, sinceMs, endedMs, isDrill = false }: Alert): object {
  return { code, machine, severity, summary, sinceMs, endedMs, isDrill, advice: adviceOf(code) ?? null }
}

export function composeMessage(news: News, context: MessageContext): Message {
  const { clusterId, machine, target, wallMs, observation, consoleUrl } = context
  const beganMs = Math.min(...news.resolved.map(({ sinceMs }) => sinceMs))
  const incidents = observation?.incidents.filter(({ detectedMs }) => detectedMs >= beganMs - incidentLeadMs) ?? []
  const [firing, resolved] = [distinct(news.firing).map(firingLines), distinct(news.resolved).map(resolvedLines)]
  const findings = news.reason === 'resolved' ? [...resolved, ...firing] : [...firing, ...resolved]
  const paragraphs = [
    news.reason === 'test' ? [`This is a test. Alerts of this cluster reach the target ${target}.`] : [],
    ...findings.slice(0, detailedMax),
    findings.slice(detailedMax).map(([head = '']) => head),
    (news.effects ?? [])
      .slice(0, detailedMax)
      .map(({ code, severity, summary }) => `Also ${code} (${severity}): ${summary}`),
    incidents.map(incidentLine),
    [
      ...(observation === undefined ? [] : [`Status: ${observation.summary}`]),
      ...(consoleUrl ? [`Console: ${consoleUrl}/`] : []),
      `Sent by machine ${machine} of cluster ${clusterId} at ${showTime(wallMs)}.`,
    ],
  ]
  return {
    title: titleOf(news, context),
    text: paragraphs.flatMap((lines) => lines.map(oneLine).join('\n') || []).join('\n\n'),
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

/** Slack makes mentions from angle brackets. Services that copy its format also make them from a plain `@`. */
function slackText(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;').replaceAll('@', '@\u200b')
}

export function bodyOf(format: AlertFormat, { title, text, fields }: Message): { type: string; body: string } {
  const whole = `${title}\n\n${text}\n`
  if (format === 'text') return { type: 'text/plain; charset=utf-8', body: whole }
  const value = format === 'slack' ? { text: slackText(whole) } : { title, text, ...fields }
  return { type: 'application/json', body: JSON.stringify(value) }
}
