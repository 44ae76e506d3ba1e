/** Decides which requests are refused before they reach the volume, and which NBD error a failure gets. */

import type { StoreError } from '../../model/errors.ts'
import { volumeLimits } from '../../model/volumes.ts'
import type { Agreement } from './handshake.ts'
import type { Request } from './parser.ts'
import { commandFlags, commands, errors } from './protocol.ts'

export interface Refusal {
  readonly error: number
  readonly message: string
}

const { fua, noHole, dontFragment, requestOne } = commandFlags

/** The protocol lets a client set FUA on any command. */
const allowedFlags: ReadonlyMap<number, number> = new Map([
  [commands.read, fua | dontFragment],
  [commands.write, fua],
  [commands.flush, fua],
  [commands.trim, fua],
  [commands.writeZeroes, fua | noHole],
  [commands.blockStatus, fua | requestOne],
])

function invalid(message: string): Refusal {
  return { error: errors.EINVAL, message }
}

function checkForm({ command, flags, offset, length }: Request, agreement: Agreement): Refusal | undefined {
  const allowed = allowedFlags.get(command)
  if (allowed === undefined) return invalid(`command ${command} is not supported`)
  if ((flags & ~allowed) !== 0 || ((flags & dontFragment) !== 0 && !agreement.isStructured)) {
    return invalid(`flags ${flags} are not valid for command ${command}`)
  }
  if (command === commands.flush && offset + length > 0) return invalid('a flush takes no range')
  if (command === commands.blockStatus) {
    if (!agreement.hasAllocation) return invalid('no metadata context was selected for this export')
    if (length === 0) return invalid('the range is empty')
  }
  if (length > volumeLimits.requestBytesMax && (command === commands.read || command === commands.write)) {
    const message = `a request of ${length} bytes is too large: use at most ${volumeLimits.requestBytesMax}`
    return { error: (flags & dontFragment) === 0 ? errors.EINVAL : errors.EOVERFLOW, message }
  }
  return undefined
}

export function checkRequest(request: Request, agreement: Agreement): Refusal | undefined {
  const malformed = checkForm(request, agreement)
  if (malformed !== undefined) return malformed
  const { command, offset, length } = request
  const { size, isReadOnly, failure } = agreement.lease.attachment
  const isWrite = command === commands.write || command === commands.writeZeroes
  if (isReadOnly && (isWrite || command === commands.trim)) {
    return { error: errors.EPERM, message: 'the export is read-only' }
  }
  if (length > size - offset) {
    return { error: isWrite ? errors.ENOSPC : errors.EINVAL, message: `the range ends beyond ${size} bytes` }
  }
  return failure && { error: errors.EIO, message: failure.message }
}

export function refusalOf({ code, message }: StoreError): Refusal {
  return { error: code === 'NO_SPACE' || code === 'QUOTA_EXCEEDED' ? errors.ENOSPC : errors.EIO, message }
}
