/** A log that keeps its events for a test to read. */

import { createJsonLog } from '../../../src/drivers/telemetry/log-json.ts'
import type { Log, LogFields } from '../../../src/ports/log.ts'

export function recordingLog(): { readonly log: Log; readonly events: LogFields[] } {
  const events: LogFields[] = []
  return { log: createJsonLog({ level: 'info', write: (line) => events.push(JSON.parse(line) as LogFields) }), events }
}
