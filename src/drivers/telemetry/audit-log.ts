/**
 * The AuditLog port: turns entries into lines for a sink, and coalesces repeats.
 *
 * The first entry of a kind is written at once. Its repeats within the window become one more line with a `count`.
 * Invariant: coalesced entries cause a bounded number of lines per window, however much they vary. Otherwise a caller
 * without credentials could push the admin calls out of a rotated file.
 */

import type { Clock, Timer } from '../../ports/clock.ts'
import type { LogFields } from '../../ports/log.ts'
import type { AuditEntry, AuditLog } from '../../ports/security/node-security.ts'

export const auditWindowMs = 10_000
/** Distinct entries per window. Further ones are counted by caller, call and result only. */
export const auditKindsMax = 256
const fieldLengthMax = 2048

export interface AuditSink {
  /** Never blocks or throws. */
  write(fields: LogFields): void
  /** Resolves when the lines are written. Never rejects. */
  flush(): Promise<void>
}

export interface FlushableAuditLog extends AuditLog {
  /** Writes the pending counts and lines. */
  flush(): Promise<void>
}

/** Copies the known fields in a fixed order, so that nothing else a caller attaches is written. */
function fieldsOf(entry: AuditEntry): LogFields {
  const { who, key, parent, session, role, scoped, call, action, resource, from, client, result, trace } = entry
  const cut = (text: string | undefined): string | undefined => text?.slice(0, fieldLengthMax)
  return {
    who: cut(who),
    key: cut(key),
    parent,
    session,
    role,
    scoped,
    call: cut(call),
    action,
    resource: cut(resource),
    from,
    client,
    result,
    trace,
  }
}

export function createAuditLog(clock: Clock, sink: AuditSink, recordsData: boolean): FlushableAuditLog {
  const repeats = new Map<string, { readonly fields: LogFields; count: number }>()
  let timer: Timer | undefined

  function endWindow(): void {
    timer?.cancel()
    timer = undefined
    for (const { fields, count } of repeats.values()) if (count > 0) sink.write({ ...fields, count })
    repeats.clear()
  }

  function countRepeat(fields: LogFields): boolean {
    const known = repeats.get(JSON.stringify(fields))
    if (known !== undefined) known.count++
    return known !== undefined
  }

  function coalesced(entry: AuditEntry): void {
    // Each connection of a host has another port.
    const fields = fieldsOf({ ...entry, from: entry.from.replace(/:\d+$/, ''), trace: undefined })
    if (countRepeat(fields)) return
    timer ??= clock.after(auditWindowMs, endWindow)
    if (repeats.size < auditKindsMax) {
      repeats.set(JSON.stringify(fields), { fields, count: 0 })
      sink.write(fieldsOf(entry))
      return
    }
    const summary = fieldsOf({ who: entry.who, call: entry.call, from: '*', result: entry.result })
    const kind = repeats.size < 2 * auditKindsMax ? summary : { who: '*', call: '*', from: '*', result: entry.result }
    if (!countRepeat(summary) && !countRepeat(kind)) repeats.set(JSON.stringify(kind), { fields: kind, count: 1 })
  }

  return {
    recordsData,
    record: (entry, coalesce) => (coalesce ? coalesced(entry) : sink.write(fieldsOf(entry))),
    flush: () => {
      endWindow()
      return sink.flush()
    },
  }
}
