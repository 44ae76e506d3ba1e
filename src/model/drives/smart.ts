/** Judges the output of `smartctl --json --info --health --attributes`. */

import type { DriveReport } from './drive.ts'

/** The ATA attributes that count sectors which cannot be read now. smartd warns of the same two by default. */
const unreadableSectors: readonly unknown[] = [197, 198]
/** Some SSDs use those numbers for other counters. */
const unreadableNames = /^(Current_Pending_Sector|Offline_Uncorrectable)$/

/** By bit of the NVMe critical warning. */
const nvmeWarnings = [
  'its spare blocks are nearly used up',
  'its temperature is out of range, so check the cooling first',
  'its reliability is degraded',
  'it has become read-only',
  'its power loss protection has failed',
]

function at(value: unknown, ...keys: string[]): unknown {
  return keys.reduce((inner, key) => (inner as Record<string, unknown> | null | undefined)?.[key], value)
}

function textAt(value: unknown, ...keys: string[]): string {
  const found = at(value, ...keys)
  return typeof found === 'string' ? found : ''
}

function attributeProblem(attribute: unknown): string[] {
  const [name, count] = [textAt(attribute, 'name'), Number(at(attribute, 'raw', 'value'))]
  if (at(attribute, 'when_failed') === 'now' && at(attribute, 'flags', 'prefailure') === true)
    return [`${name} has reached its threshold`]
  const isUnreadable = unreadableSectors.includes(at(attribute, 'id')) && unreadableNames.test(name) && count > 0
  return isUnreadable ? [`${name} is ${count}`] : []
}

/** Never throws. */
export function judgeSmart(output: string): DriveReport {
  let json: unknown
  try {
    json = JSON.parse(output)
  } catch {
    return { serial: '', smart: 'stale', smartReason: output.trim().split('\n')[0] || 'smartctl gave no output' }
  }
  const serial = textAt(json, 'serial_number')
  const passed = at(json, 'smart_status', 'passed')
  const attributes = at(json, 'ata_smart_attributes', 'table')
  const warning = Number(at(json, 'nvme_smart_health_information_log', 'critical_warning'))
  const problems = [
    ...(passed === false ? [textAt(json, 'smart_status', 'scsi', 'ie_string') || 'its health check has failed'] : []),
    ...nvmeWarnings.filter((_, bit) => (warning >> bit) & 1),
    ...(Array.isArray(attributes) ? attributes.flatMap(attributeProblem) : []),
  ]
  if (problems.length > 0) return { serial, smart: 'failing', smartReason: problems.join(', ') }
  if (passed === true) return { serial, smart: 'ok', smartReason: '' }
  const smartReason = textAt(json, 'smartctl', 'messages', '0', 'string') || 'the drive does not report its health'
  return { serial, smart: 'unknown', smartReason }
}
