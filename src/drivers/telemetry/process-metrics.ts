/** The standard Prometheus process metrics, read at scrape time. */

import { readdirSync, readFileSync } from 'node:fs'
import type { Sample } from '../../ports/metrics.ts'
import { droppedLogLines } from './log-json.ts'

/** Undefined where the system has no /proc. */
function openFiles(): number | undefined {
  try {
    return readdirSync('/proc/self/fd').length
  } catch {
    return undefined
  }
}

function openFilesMax(): number | undefined {
  try {
    const found = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))
    return found === null ? undefined : Number(found[1])
  } catch {
    return undefined
  }
}

const startedSeconds = (Date.now() - process.uptime() * 1000) / 1000

export function processSamples(version: string): readonly Sample[] {
  const { user, system } = process.cpuUsage()
  const open = openFiles()
  const max = openFilesMax()
  return [
    { name: 'holdfast_build_info', value: 1, labels: { version, runtime: `node ${process.version}` } },
    { name: 'holdfast_clock_timestamp_seconds', value: Date.now() / 1000 },
    { name: 'holdfast_log_dropped_lines_total', value: droppedLogLines() },
    { name: 'process_cpu_seconds_total', value: (user + system) / 1e6 },
    { name: 'process_resident_memory_bytes', value: process.memoryUsage.rss() },
    { name: 'process_start_time_seconds', value: startedSeconds },
    ...(open === undefined ? [] : [{ name: 'process_open_fds', value: open } as const]),
    ...(max === undefined ? [] : [{ name: 'process_max_fds', value: max } as const]),
  ]
}
