/** The files of the unit `holdfast-address`. */

import { readFileSync } from 'node:fs'
import { connect } from 'node:net'

const directory = '/run/holdfast-address'
const unsentBytesMax = 8 * 1024 * 1024

/** The floating address that this machine may have now. The unit records it before it starts keepalived. */
export function claimedAddress(): string | undefined {
  try {
    return readFileSync(`${directory}/address`, 'latin1').trim()
  } catch {
    return undefined
  }
}

export function connectUnit(
  onLine: (line: string) => void,
  onClose: () => void,
): { send(line: string): void; close(): void } {
  const socket = connect(`${directory}/socket`).setEncoding('latin1')
  let rest = ''
  socket.on('error', () => undefined).on('close', onClose)
  socket.on('data', (text: string) => {
    const lines = (rest + text).split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) if (!socket.destroyed) onLine(line)
  })
  return {
    send: (line) => void (socket.writableLength > unsentBytesMax ? socket.destroy() : socket.write(`${line}\n`)),
    close: () => void socket.off('close', onClose).destroy(),
  }
}
