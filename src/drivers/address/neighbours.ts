/** Finds a host on this network that drops all packets. It still answers ARP or neighbour discovery. */

import { execFile } from 'node:child_process'
import { setTimeout as delay } from 'node:timers/promises'

/** The kernel needs 8 s to confirm or drop an old entry. */
const triesMax = 20
const pollMs = 500

/** Call it after a packet to `address`. False without the program `ip`. */
export async function isNeighbour(address: string): Promise<boolean> {
  for (let tries = 0; tries < triesMax; tries++) {
    const entry = await new Promise<string>((resolve) => {
      execFile('ip', ['neighbour', 'show', 'to', address], { timeout: 5000 }, (_error, output) => resolve(output))
    })
    if (!/DELAY|PROBE/.test(entry)) return /REACHABLE|PERMANENT/.test(entry)
    await delay(pollMs)
  }
  return false
}
