/** Lists the TCP connections to one address from the tables of Linux. */

import { readFile } from 'node:fs/promises'
import { SocketAddress } from 'node:net'
import { endianness } from 'node:os'

/** ESTABLISHED, SYN_RECV and CLOSE_WAIT. */
const openStates = new Set(['01', '03', '08'])

/** The kernel prints each 32-bit word in the machine's byte order. */
function addressOfHex(hex: string): string {
  const bytes = Buffer.from(hex, 'hex')
  if (endianness() === 'LE') bytes.swap32()
  if (bytes.length === 4) return bytes.join('.')
  const address = bytes.toString('hex').replace(/.{4}(?!$)/g, '$&:')
  return new SocketAddress({ address, family: 'ipv6' }).address.replace(/^::ffff:(?=\d+\.)/, '')
}

/** Each is `PORT CLIENT CLIENT_PORT`. A closed connection counts until its client has all the data. */
export async function connectionsTo(address: string, ports: readonly number[]): Promise<string[]> {
  const found: string[] = []
  for (const table of ['/proc/self/net/tcp', '/proc/self/net/tcp6']) {
    const text = await readFile(table, 'latin1').catch(() => '')
    for (const row of text.matchAll(/: (\w+):(\w{4}) (\w+):(\w{4}) (\w\w) (\w+):/g)) {
      const [, local = '', localPort = '', client = '', clientPort = '', state = '', unsent = ''] = row
      const port = Number.parseInt(localPort, 16)
      // The FIN counts as one byte, and a client that has vanished never acknowledges it.
      const isOpen = openStates.has(state) || Number.parseInt(unsent, 16) > 1
      if (isOpen && ports.includes(port) && addressOfHex(local) === address)
        found.push(`${port} ${addressOfHex(client)} ${Number.parseInt(clientPort, 16)}`)
    }
  }
  return found
}
