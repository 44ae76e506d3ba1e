/** Steps for stripes that use several disks of a node, on the simulated cluster. A machine is named by one letter. */

import { assertContent } from '../../meta/control/erasure/kit.ts'
import { machinesOf, on } from '../../meta/control/repair/spread/steps.ts'
import { onStripes, type StripeCluster, type StripeClusterOptions } from '../stripes.ts'

/** A test on nodes with these disks, after an object was converted to 4+2. The object must be readable at the end. */
export function onDisks(
  letters: string,
  disksPerNode: number | readonly number[],
  work: (c: StripeCluster, read: () => Promise<void>) => Promise<void>,
  more: StripeClusterOptions = {},
): () => Promise<void> {
  return onStripes(on(letters, { disksPerNode, ...more }), async (c) => {
    const bytes = await c.put('a', 8)
    await c.convert('4+2')
    const read = (): Promise<void> => assertContent(c.store, 'a', bytes)
    await work(c, read)
    await read()
  })
}

/** Waits until the working disks really hold each stripe on these machines, and on this many disks. */
export async function placedOn(c: StripeCluster, machines: string, disks = machines.length): Promise<void> {
  let found = ''
  const isPlaced = async (): Promise<boolean> => {
    const working = c.storages.flatMap((node) => (node.host.alive ? node.disks : []))
    const layouts = (await c.stripes()).map(({ members }) => {
      const ids = members.map(({ id }) => id)
      return `${machinesOf(c, ...ids)} ${working.filter((disk) => ids.some((id) => disk.intact(id))).length}`
    })
    found = [...new Set(layouts)].join()
    return found === `${machines} ${disks}`
  }
  await c.until(`the stripes are on ${machines} and ${disks} disks`, isPlaced).catch((error: Error) => {
    throw new Error(`found ${found}: ${error.message}`)
  })
}

/** Restarts the node without a disk that has data. The returned function restarts it with an empty one in its place. */
export async function pullDisk(c: StripeCluster, id: string): Promise<() => Promise<void>> {
  const node = c.node(id)
  const disks = node.disks as (typeof node.disks)[number][]
  node.crash()
  const pulled = disks.splice(
    disks.findIndex((disk) => disk.intactIds().length > 0),
    1,
  )
  node.start()
  await c.sleep(2000)
  return async () => {
    node.crash()
    for (const disk of pulled) disk.replace()
    disks.push(...pulled)
    node.start()
    await c.sleep(2000)
  }
}
