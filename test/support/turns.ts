/** Waits for one event-loop iteration. */
export function turn(): Promise<void> {
  return new Promise((resolve) => {
    setImmediate(resolve)
  })
}

/** Waits for several iterations. */
export async function turns(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await turn()
}

/** Waits until `holds`, and rejects on a timeout. */
export async function turnsUntil(holds: () => boolean | Promise<boolean>): Promise<void> {
  const endMs = performance.now() + 60_000
  while (!(await holds())) {
    if (performance.now() > endMs) throw new Error(`it does not come true: ${String(holds)}`)
    await turn()
  }
}
