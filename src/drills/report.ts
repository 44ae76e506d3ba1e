/** Renders a `DrillReport` as Markdown or self-contained HTML. The CLI and the console share the text helpers. */

import type { CheckVerdict } from '../model/states.ts'
import { latencyChart, latencyLine } from './chart.ts'
import type {
  ConversionLoss,
  DrillCheck,
  DrillReport,
  MetadataLoss,
  NotArrived,
  SiteLoss,
  TimelinePoint,
  TotalLoss,
  VolumeTakeover,
  VolumeUse,
} from './types.ts'

/** "2026-12-21 14:05:09", in UTC. The formatter is slow to create, so it is not created when the module loads. */
const clock = (wallMs: number): string =>
  new Intl.DateTimeFormat('sv-SE', { dateStyle: 'short', timeStyle: 'medium', timeZone: 'UTC' }).format(wallMs)

/** `0`, `+350 ms`, `+12.3 s`, or `-` for a point that was not reached. */
export function showSince({ atMs }: Pick<TimelinePoint, 'atMs'>): string {
  if (atMs === null) return '-'
  if (atMs === 0) return '0'
  return `${atMs < 0 ? '-' : '+'}${showSpan(Math.abs(atMs))}`
}

function showSpan(ms: number): string {
  return ms < 1000 ? `${ms} ms` : `${(ms / 1000).toFixed(1)} s`
}

const percent = (share: number, digits = 0): string => `${(share * 100).toFixed(digits)} %`

const units: Readonly<Record<DrillCheck['name'], (value: number) => string>> = {
  'response-time': (value) => `${value.toFixed(1)} ms`,
  throughput: (value) => `${value.toFixed(1)} calls/s`,
  'error-rate': (value) => percent(value, 2),
  cpu: (value) => `${percent(value)} of a core`,
}

const bounds: Readonly<Record<DrillCheck['name'], (tolerance: number) => string>> = {
  'response-time': (tolerance) => `+${percent(tolerance)}`,
  throughput: (tolerance) => `-${percent(tolerance)}`,
  'error-rate': (tolerance) => `under ${percent(tolerance)}`,
  cpu: (tolerance) => `+${(tolerance * 100).toFixed(0)} points`,
}

const verdicts: Readonly<Record<CheckVerdict, string>> = {
  passed: 'passed',
  failed: 'FAILED',
  'not-measured': 'not measured',
}

/** Columns: metric, before, after, tolerance, verdict. */
export function checkRows(checks: readonly DrillCheck[]): string[][] {
  return checks.map(({ name, before, after, tolerance, verdict }) => {
    const show = units[name]
    const isKnown = verdict !== 'not-measured'
    const figures = isKnown ? [show(before), show(after)] : ['-', '-']
    return [name.replace('-', ' '), ...figures, bounds[name](tolerance), verdicts[verdict]]
  })
}

/** Columns: point, time since T0, description. */
export function timelineRows(timeline: readonly TimelinePoint[]): string[][] {
  return timeline.map((point) => [point.name, showSince(point), point.what])
}

function siteLossLines(loss: SiteLoss): string[] {
  const show = (ms: number | null): string => (ms === null ? 'not measured' : showSpan(ms))
  const count = loss.measuredRpoMs === null ? 'not measured' : loss.notArrived.length
  return [
    `RTO: ${show(loss.rtoMs)}, from the kill to the first acknowledged write at site B.`,
    `RPO: ${show(loss.measuredRpoMs)} by the drill's reads, and ${show(loss.reportedRpoMs)} as the promotion reported it.`,
    `Load before the kill: ${loss.writesPerSecond} writes a second. A higher load can raise the RPO.`,
    `Acknowledged writes that had not arrived: ${count}.`,
    `Writes refused during the failback: ${loss.failbackRefusedWrites}, for ${show(loss.failbackRefusedMs)}.`,
  ]
}

const mib = (bytes: number): string => `${(bytes / 1024 / 1024).toFixed(1)} MiB`

function takeoverLines({ load, verified }: DrillReport, takeover: VolumeTakeover): string[] {
  const { outageMs, flushes, unflushedSectors, verifiedSectors } = takeover
  const lost = verified.lost.length
  const outcome = lost > 0 ? ` ${lost} SECTORS HAVE A WRONG CONTENT.` : verifiedSectors > 0 ? ' Nothing was lost.' : ''
  return [
    `Outage: ${outageMs === null ? 'not measured' : showSpan(outageMs)}, from the kill to the first successful flush.`,
    `The client made ${load.puts} writes (${mib(load.acknowledgedBytes)}), ${flushes} flushes and ${load.gets} reads; ${load.failed} failed.`,
    `Sectors with answered but unflushed writes at the kill, which only the spool had: ${unflushedSectors}.`,
    `Read back and verified byte for byte: ${verifiedSectors} sectors, ${mib(verified.bytes)}.${outcome}`,
  ]
}

function volumeLine({ writes, flushes, longestGapMs, verifiedSectors, lost }: VolumeUse): string {
  const outcome = lost.length === 0 ? 'all are intact' : `${lost.length} HAVE A WRONG CONTENT`
  return `A volume took ${writes} writes and ${flushes} flushes, and its longest pause was ${showSpan(longestGapMs)}. Of ${verifiedSectors} sectors, ${outcome}.`
}

function conversionLine({ scheme, stripesAtKill, pendingBytesAtKill, stripesAtEnd }: ConversionLoss): string {
  const end =
    stripesAtEnd === null ? 'The conversion did not end.' : `The conversion ended with ${stripesAtEnd} stripes.`
  return `At the kill, ${stripesAtKill} stripes (${scheme}) were sealed and ${mib(pendingBytesAtKill)} were pending. ${end}`
}

function metadataLossLines(loss: MetadataLoss): string[] {
  return [
    `Age of the backup at the failure: ${showSpan(loss.backupAgeMs)}. Time to restore it from the disks of ${loss.node}: ${showSpan(loss.restoreMs)}.`,
    `Outage: ${showSpan(loss.outageMs)}, from the kill to the first acknowledged put.`,
    `Lost: the last ${showSpan(loss.lostMs)}, with ${loss.lostWrites.length} acknowledged writes and ${loss.volume.lostFlushes} of ${loss.volume.flushes} flushes of a volume.`,
    `Verified byte for byte right after the restore: ${loss.restoredObjects} objects, ${mib(loss.restoredBytes)}.`,
  ]
}

function totalLossLines({ restoreMs, outageMs, lostMs, lostWrites }: TotalLoss): string[] {
  if (restoreMs === null || outageMs === null || lostMs === null) return []
  return [
    `Outage: ${showSpan(outageMs)}, from the kill to the first acknowledged write. The restore took ${showSpan(restoreMs)}.`,
    `Lost: the last ${showSpan(lostMs)}, with the ${lostWrites.length} acknowledged writes after the newest point.`,
  ]
}

/** The acknowledged writes that site B lacked after its promotion, or that a restore lost. Other drills have no rows. */
export function missingWrites({ siteLoss, metadataLoss, totalLoss }: DrillReport): {
  header: string[]
  rows: string[][]
} {
  const what = ({ kind, bytes }: Pick<NotArrived, 'kind' | 'bytes'>): string =>
    kind === 'put' ? `put of ${bytes} bytes` : 'delete'
  const restored = metadataLoss ?? totalLoss
  if (restored !== undefined) {
    const rows = restored.lostWrites.map((write) => [write.key, what(write), showSince(write)])
    return { header: ['lost', 'write', 'acknowledged'], rows }
  }
  const show = (fact: boolean | null): string => (fact === null ? '-' : fact ? 'yes' : 'FAILED')
  return {
    header: ['not arrived', 'version', 'write', 'acknowledged', 'listed', 'kept'],
    rows: (siteLoss?.notArrived ?? []).map((write) => [
      write.key,
      write.versionId,
      what(write),
      showSince(write),
      show(write.listed),
      show(write.kept),
    ]),
  }
}

/** One sentence on the workload and one on the verification, after the figures of a lost site or a takeover. */
export function loadLines(report: DrillReport): string[] {
  const { load, verified, siteLoss, takeover, conversion, metadataLoss, totalLoss } = report
  if (takeover !== undefined) return takeoverLines(report, takeover)
  const { puts, gets, deletes, failed, acknowledgedBytes, longestGapMs } = load
  const gap =
    longestGapMs === 0 ? 'service was never interrupted' : `the longest interruption was ${showSpan(longestGapMs)}`
  const lost = verified.lost.length
  const clients = `Clients made ${puts} puts (${mib(acknowledgedBytes)}), ${gets} gets and ${deletes} deletes; ${failed} failed, and ${gap}.`
  if (totalLoss?.lostMs === null) return [clients, 'Nothing was read back.']
  if (siteLoss !== undefined) {
    const isVerified = verified.objects + verified.deleted > 0
    const outcome =
      lost > 0 ? ` ${lost} WRITES DO NOT MATCH WHAT WAS ACKNOWLEDGED.` : isVerified ? ' Nothing was lost.' : ''
    return [
      ...siteLossLines(siteLoss),
      clients,
      `Read back at both sites and verified byte for byte: ${verified.objects} versions, ${mib(verified.bytes)}, and ${verified.deleted} delete markers.${outcome}`,
    ]
  }
  return [
    ...(conversion === undefined ? [] : [conversionLine(conversion)]),
    ...(metadataLoss === undefined ? [] : metadataLossLines(metadataLoss)),
    ...(totalLoss === undefined ? [] : totalLossLines(totalLoss)),
    clients,
    ...(report.volume === undefined ? [] : [volumeLine(report.volume)]),
    `Read back and verified byte for byte: ${verified.objects} objects, ${mib(verified.bytes)}; ${verified.deleted} deleted objects stayed deleted. ${lost === 0 ? `Nothing ${(metadataLoss ?? totalLoss) === undefined ? '' : 'else '}was lost.` : `${lost} OBJECTS DO NOT MATCH WHAT WAS ACKNOWLEDGED.`}`,
  ]
}

function aboutOf({ scenario: { about } }: DrillReport): string {
  return `${about.slice(0, 1).toUpperCase()}${about.slice(1)}.`
}

export function verdictOf({ passed, failures, siteLoss, takeover, metadataLoss }: DrillReport): string {
  if (!passed) return `NOT passed: ${failures.join('; ')}`
  if (takeover !== undefined) return 'passed: the restart lost no answered write, and the takeover no flushed write'
  if (metadataLoss !== undefined) return 'passed: under 2 s of writes were lost, and all metrics are within tolerance'
  return `passed: nothing was lost and ${siteLoss === undefined ? 'all metrics are within tolerance' : 'both sites are equal'}`
}

function markdownTable(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`
  return [line(header), line(header.map(() => '---')), ...rows.map(line)].join('\n')
}

/** The event log: the drill's steps, client errors and the cluster's decisions, in time order. */
function storyRows({ steps, incidents, load, t0Ms }: DrillReport): string[][] {
  const decisions = incidents.flatMap(({ id, decisions: all }) =>
    all.map(({ atMs, text }) => ({ atMs: atMs - t0Ms, text: `incident ${id}: ${text}` })),
  )
  const failures = load.errors.map(({ atMs, text }) => ({ atMs, text: `a client: ${text}` }))
  const story = [...steps.map(({ atMs, text }) => ({ atMs, text: `the drill: ${text}` })), ...failures, ...decisions]
  return story.sort((a, b) => a.atMs - b.atMs).map((one) => [showSince(one), one.text])
}

export function renderMarkdown(report: DrillReport): string {
  const { scenario, t0Ms, timeline, checks, series, cluster, load, verified } = report
  const settings = cluster.settings.length === 0 ? '' : ` (${cluster.settings.join('; ')})`
  const parts = [
    `# Drill: ${scenario.title}`,
    `**${verdictOf(report)}**`,
    aboutOf(report),
    `${clock(t0Ms)} UTC, ${cluster.about}${settings}, seed ${load.seed}.`,
    markdownTable(['', 'since T0', ''], timelineRows(timeline)),
    ...(checks.length === 0 ? [] : [markdownTable(['service', 'before', 'after', 'tolerance', ''], checkRows(checks))]),
    'Mean client latency over time (log scale), with T0 to T4 below:',
    `\`\`\`text\n${latencyLine(series, timeline)}\n\`\`\``,
    loadLines(report).join('\n'),
  ]
  const missing = missingWrites(report)
  if (missing.rows.length > 0) parts.push(markdownTable(missing.header, missing.rows))
  if (verified.lost.length > 0) parts.push(verified.lost.map((line) => `- ${line}`).join('\n'))
  parts.push(markdownTable(['when', 'what'], storyRows(report)))
  return `${parts.join('\n\n')}\n`
}

function escaped(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;').replaceAll('"', '&quot;')
}

function htmlTable(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const cells = (tag: string, row: readonly string[]): string =>
    `<tr>${row.map((cell) => `<${tag}${cell === 'FAILED' ? ' class="bad"' : ''}>${escaped(cell)}</${tag}>`).join('')}</tr>`
  const head = header.length === 0 ? '' : `<thead>${cells('th', header)}</thead>`
  return `<div class="wide"><table>${head}<tbody>${rows.map((row) => cells('td', row)).join('')}</tbody></table></div>`
}

const style = `:root{color-scheme:light dark;--page:#fff;--ink:#1c2128;--soft:#5b6570;--line:#d8dee4;--mean:#0b66c3;--max:#9bb8d6;--mark:#b3541e;--good:#1a7f37;--bad:#c4232b}
@media (prefers-color-scheme:dark){:root{--page:#11161c;--ink:#e3e8ee;--soft:#98a3af;--line:#2f3842;--mean:#6cb0f5;--max:#46617d;--mark:#f0a070;--good:#56c271;--bad:#ff7b72}}
body{margin:0 auto;max-width:60rem;padding:1.5rem 1rem 3rem;background:var(--page);color:var(--ink);font:16px/1.5 system-ui,sans-serif}
h1{font-size:1.6rem;margin:0}h2{font-size:1.1rem;margin:2rem 0 .5rem}p{margin:.5rem 0}.soft{color:var(--soft)}
.verdict{font-weight:600;color:var(--good)}.verdict.bad,td.bad{color:var(--bad);font-weight:600}
.wide{overflow-x:auto}table{border-collapse:collapse;width:100%}th,td{padding:.35rem .75rem .35rem 0;border-bottom:1px solid var(--line);text-align:left;vertical-align:top}th{color:var(--soft);font-weight:500}td:first-child,td:nth-child(2):not(:last-child){white-space:nowrap}
svg{width:100%;min-width:40rem;height:auto;font:11px system-ui,sans-serif}.grid{stroke:var(--line)}.scale,.time{fill:var(--soft)}.scale{text-anchor:end}.time,.name{text-anchor:middle}
.mark{stroke:var(--mark);stroke-dasharray:3 3}.name{fill:var(--mark);font-weight:600}polyline{fill:none;stroke-linejoin:round}.mean{stroke:var(--mean);stroke-width:1.8}.max{stroke:var(--max);stroke-width:1.2}.failed{fill:var(--bad)}
@media (max-width:40rem){body{font-size:14px}th,td{padding-right:.5rem}td:nth-child(2):nth-last-child(4){white-space:normal}}`

export function renderHtml(report: DrillReport): string {
  const { scenario, passed, t0Ms, timeline, checks, series, cluster, load, verified } = report
  const title = `Drill: ${scenario.title}`
  const where = [`${clock(t0Ms)} UTC`, cluster.about, ...cluster.settings, `seed ${load.seed}`].join(' · ')
  const lost =
    verified.lost.length === 0 ? '' : `<ul>${verified.lost.map((line) => `<li>${escaped(line)}</li>`).join('')}</ul>`
  const service = `<h2>Service before and after</h2>${htmlTable(['', 'before', 'after', 'tolerance', ''], checkRows(checks))}`
  const missing = missingWrites(report)
  return `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width,initial-scale=1"><title>${escaped(title)}</title><style>${style}</style></head>
<body><h1>${escaped(title)}</h1>
<p class="verdict${passed ? '' : ' bad'}">${escaped(verdictOf(report))}</p>
<p>${escaped(aboutOf(report))}</p><p class="soft">${escaped(where)}</p>
<h2>Latency</h2><div class="wide">${latencyChart(series, timeline)}</div>
<p class="soft">Thick line: mean latency. Thin line: maximum latency. Dots: failed calls.</p>
<h2>Timeline</h2>${htmlTable(['', 'since T0', ''], timelineRows(timeline))}
${checks.length === 0 ? '' : service}
<h2>Data</h2>${loadLines(report)
    .map((line) => `<p>${escaped(line)}</p>`)
    .join('')}${missing.rows.length === 0 ? '' : htmlTable(missing.header, missing.rows)}${lost}
<h2>Event log</h2>${htmlTable([], storyRows(report))}
</body></html>
`
}
