/** Injects faults into the tasks of real servers, and waits for findings. */

import { writeFileSync } from 'node:fs'
import { until } from '../processes.ts'
import type { TestMachine } from './machines.ts'

/** Writes the faults to `path`. Servers that start with the returned variables follow that file. */
export function setTaskFaults(path: string, faults: Record<string, 'error' | 'assertion'>): Record<string, string> {
  writeFileSync(path, JSON.stringify(faults))
  return { TASK_FAULTS: path, NODE_OPTIONS: `--import ${new URL('task-faults.js', import.meta.url).href}` }
}

/** Resolves to the summary. */
export function untilFinding(machine: TestMachine, code: string): Promise<string> {
  return machine.withStore((store) =>
    until(code, async () => (await store.admin.status()).codes.find((one) => one.code === code)?.summary),
  )
}
