/** Joins the metrics of several processes into one page. */

const familyPattern = /^(# HELP .*\n# TYPE .*\n)((?:[^#\n].*\n)*)/gm

/** `texts` come from `TextMetrics.render`. Each series gets `label`, whose value is its text's position from 1. */
export function mergeMetrics(texts: readonly string[], label: string): string {
  const families = new Map<string, string[]>()
  for (const [at, text] of texts.entries()) {
    for (const [, head = '', series = ''] of text.matchAll(familyPattern)) {
      const labelled = series.replaceAll(/^(\w+)([{ ])/gm, (_, name: string, next: string) => {
        return `${name}{${label}="${at + 1}"${next === '{' ? ',' : '} '}`
      })
      families.set(head, [...(families.get(head) ?? []), labelled])
    }
  }
  return [...families].map(([head, series]) => head + series.join('')).join('')
}

/** Adds the counters and histograms of `others` to those of `first`, and also the named gauges. */
export function sumMetrics(first: string, others: readonly string[], gauges: readonly string[]): string {
  if (others.every((text) => text === '')) return first
  const families = new Map<string, Map<string, string>>()
  for (const [at, text] of [first, ...others].entries()) {
    for (const [, head = '', series = ''] of text.matchAll(familyPattern)) {
      const [, name = '', type] = /^# TYPE (\S+) (\S+)/m.exec(head) ?? []
      if (at > 0 && type === 'gauge' && !gauges.includes(name)) continue
      const values = families.get(head) ?? new Map<string, string>()
      families.set(head, values)
      for (const [, key = '', value = ''] of series.matchAll(/^(.*) (\S+)$/gm))
        values.set(key, values.has(key) ? String(Number(values.get(key)) + Number(value)) : value)
    }
  }
  return [...families]
    .map(([head, values]) => head + [...values].map((pair) => `${pair.join(' ')}\n`).join(''))
    .join('')
}
