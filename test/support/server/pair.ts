/** Two simulated servers and a witness that run the code of `holdfast server`. */

import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { AlertSite } from '../../../src/sim/alerts/site.ts'
import type { SimServer } from '../../../src/sim/recovery/server.ts'
import { turns } from '../../../tools/turns.ts'

type Machines = readonly [a: SimServer, b: SimServer, witness: SimServer]

/** Machine a leads when `script` begins. */
export async function onPair(script: (site: AlertSite, machines: Machines) => Promise<void>): Promise<void> {
  const options = { turns, seed: 1, chaosMs: 0, healMs: 0 }
  await new AlertSite(options, nodeCrypto, 'pair', (site) => script(site, site.servers as Machines)).run()
}
