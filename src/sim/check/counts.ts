/** How often each feature of a scenario acted. A feature that was drawn but never acted proves nothing. */

export type Counts<Event extends string = string> = Partial<Record<Event, number>>

export function describeCounts(events: readonly string[], counts: Counts): string {
  return events.flatMap((event) => (counts[event] ? `${counts[event]} ${event}` : [])).join(', ')
}

/** One line for each event. None without a run. */
export function summarizeCounts(events: readonly string[], runs: readonly Counts[]): string[] {
  return (runs.length === 0 ? [] : events).map((event) => {
    const counts = runs.map((run) => run[event] ?? 0).filter((count) => count > 0)
    return `${counts.reduce((sum, count) => sum + count, 0)} ${event} in ${counts.length} runs`
  })
}
