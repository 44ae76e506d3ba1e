/** Reports a disk's scrub status in heartbeats and as metrics. */

import type { Sample } from '../../ports/metrics.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { DiskSlot } from '../disks.ts'
import type { DiskEngine } from '../types.ts'

/** For the disk's report in a heartbeat; nothing once the disk failed. */
export function scrubReport({
  engine,
  failed,
}: Pick<DiskSlot, 'engine' | 'failed'>): Pick<holdfast.v1.DiskReport.$Properties, 'scrub'> {
  if (failed) return {}
  const status = engine.scrub()
  return { scrub: { ...status, notes: [...status.notes] } }
}

export function scrubSamples(engine: DiskEngine): Sample[] {
  const { debtSeconds, scannedBytes, totalBytes, healed, finishedMs } = engine.scrub()
  const labels = { path: engine.path }
  return [
    { name: 'holdfast_scrub_debt_seconds', value: debtSeconds, labels },
    { name: 'holdfast_scrub_pass_ratio', value: totalBytes === 0 ? 1 : scannedBytes / totalBytes, labels },
    { name: 'holdfast_scrub_last_pass_timestamp_seconds', value: Math.floor(finishedMs / 1000), labels },
    { name: 'holdfast_scrub_healed_total', value: healed, labels },
  ]
}
