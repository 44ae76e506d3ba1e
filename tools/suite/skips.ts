/** How a test process tells the runner about a test that did not run. */

export interface Skip {
  readonly title: string
  readonly reason: string
}

export function skipLine({ title, reason }: Skip): string {
  return `  skipped [${reason}] ${title}\n`
}

/** The dots of unit tests can come first on a line. */
export function skipsIn(output: string): Skip[] {
  return [...output.matchAll(/ {2}skipped \[(.*?)\] (.*)$/gm)].map(([, reason = '', title = '']) => ({ title, reason }))
}
