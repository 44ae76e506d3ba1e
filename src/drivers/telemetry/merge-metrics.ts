/** Joins the metrics of several processes into one page. */

/** `texts` come from `TextMetrics.render`. Each series gets `label`, whose value is its text's position from 1. */
export function mergeMetrics(texts: readonly string[], label: string): string {
  const families = new Map<string, string[]>()
  for (const [at, text] of texts.entries()) {
    for (const [, head = '', series = ''] of text.matchAll(/^(# HELP .*\n# TYPE .*\n)((?:[^#\n].*\n)*)/gm)) {
      const labelled = series.replaceAll(/^(\w+)([{ ])/gm, (_, name: string, next: string) => {
        return `${name}{${label}="${at + 1}"${next === '{' ? ',' : '} '}`
      })
      families.set(head, [...(families.get(head) ?? []), labelled])
    }
  }
  return [...families].map(([head, series]) => head + series.join('')).join('')
}
