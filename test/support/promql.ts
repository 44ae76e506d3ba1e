/**
 * Finds unknown metrics and labels in a PromQL expression. It parses just enough to check our alerts and dashboards
 * without Prometheus.
 */

import { type MetricName, type MetricRow, metricTable } from '../../src/model/metrics.ts'

const metricWord = /\b(?:holdfast|process)_\w+|\bup\b/g
/** What Prometheus itself adds. */
const scrapeLabels = ['job', 'instance', 'le']

function rowOf(name: string): MetricRow | undefined {
  if (name in metricTable) return metricTable[name as MetricName]
  const family = name.replace(/_(?:bucket|sum|count)$/, '')
  const row = family in metricTable ? metricTable[family as MetricName] : undefined
  return row?.kind === 'histogram' ? row : undefined
}

/** One line for each unknown name. `more`: labels that the expression creates itself. */
export function wrongNames(expression: string, more: readonly string[] = []): string[] {
  const wrong: string[] = []
  const known = new Set([...scrapeLabels, ...more])
  const bare = expression.replaceAll(/"(?:[^"\\]|\\.)*"/g, '""')
  for (const [, made] of expression.matchAll(/label_replace\([^]*?,\s*"(\w+)"/g)) known.add(made ?? '')
  for (const { 0: name, index } of bare.matchAll(metricWord)) {
    if (name === 'up') continue
    const row = rowOf(name)
    if (row === undefined) {
      wrong.push(`no metric ${name}`)
      continue
    }
    for (const label of row.labels) known.add(label)
    const selector = /^\{([^}]*)\}/.exec(bare.slice(index + name.length))?.[1] ?? ''
    for (const [, label = ''] of selector.matchAll(/(\w+)\s*(?:=~|!~|!=|=)/g)) {
      if (![...row.labels, ...scrapeLabels].includes(label)) wrong.push(`${name} has no label ${label}`)
    }
  }
  for (const [, list = ''] of bare.matchAll(/\b(?:by|without|on|ignoring|group_left|group_right)\s*\(([^)]*)\)/g)) {
    for (const label of list.split(',').flatMap((one) => one.trim() || [])) {
      if (!known.has(label)) wrong.push(`nothing in the expression has the label ${label}`)
    }
  }
  return wrong
}

/** Labels that a template uses, `{{label}}` of Grafana or `.Labels.label` of Prometheus, and that the expression does not give. */
export function wrongTemplateLabels(template: string, expression: string): string[] {
  const used = [...template.matchAll(/\{\{\s*(\w+)\s*\}\}|\.Labels\.(\w+)/g)].map((match) => match[1] ?? match[2] ?? '')
  const kept = [...expression.matchAll(/\bby \(([^)]*)\)/g)].flatMap(([, list = '']) => list.split(/,\s*/))
  const isGiven = (label: string): boolean =>
    kept.length > 0 ? kept.includes(label) : wrongNames(`${expression} on (${label})`).length === 0
  return used.filter((label) => !isGiven(label)).map((label) => `the expression gives no label ${label}`)
}
