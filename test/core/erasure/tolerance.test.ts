/** The schemes that a cluster can hold and the failures that they survive, compared with a search of all layouts. */

import { inZones } from '../../support/erasure/nodes.ts'
import { expect } from 'chai'
import { toleranceOf, whyUnfit } from '../../../src/core/erasure/tolerance.ts'
import { formatScheme, parseScheme, type Scheme } from '../../../src/model/erasure/scheme.ts'

/** Every way to spread a stripe: its number of members in each zone. */
function layoutsOf({ k, m }: Scheme, zones: readonly number[]): number[][] {
  let layouts: number[][] = [[]]
  for (const nodes of zones) {
    const counts = Array.from({ length: nodes + 1 }, (_, members) => members)
    layouts = layouts.flatMap((layout) => counts.map((members) => [...layout, members]))
  }
  return layouts
    .filter((layout) => layout.reduce((sum, members) => sum + members, 0) === k + m)
    .filter((layout) => zones.length === 1 || layout.every((members) => members <= m))
}

function clustersOf(zones: number, nodesMax: number): number[][] {
  if (zones === 0) return [[]]
  const sizes = Array.from({ length: nodesMax }, (_, at) => at + 1)
  return sizes.flatMap((nodes) => clustersOf(zones - 1, nodes).map((rest) => [nodes, ...rest]))
}

const clusters = [...clustersOf(1, 10), ...[2, 3, 4].flatMap((zones) => clustersOf(zones, 4)), ...clustersOf(7, 1)]
const schemes = ['2+2', '3+2', '4+2', '5+2', '3+3', '6+3', '4+4'].map(parseScheme)

describe('erasure: tolerance', () => {
  it('accepts a scheme exactly if some layout exists, and promises only what every layout survives', () => {
    for (const zones of clusters) {
      for (const scheme of schemes) {
        const what = `${formatScheme(scheme)} on ${zones.join(', ')}`
        const layouts = layoutsOf(scheme, zones)
        expect(whyUnfit(scheme, inZones(zones), 0, 5) === undefined, what).to.equal(layouts.length > 0)
        if (layouts.length === 0) continue
        const mostInZone = Math.max(...layouts.flat())
        const { survives, canRebuild } = toleranceOf({ ...scheme, unit: 'node' }, inZones(zones))
        const { m } = scheme
        expect(survives, what).to.deep.equal({ nodes: m, zone: mostInZone <= m, zoneAndNode: mostInZone < m })
        const avoidsOneNode = zones.every((nodes, zone) => layouts.some((layout) => layout[zone]! < nodes))
        expect(canRebuild, what).to.equal(avoidsOneNode)
      }
    }
  })

  it('names a scheme that fits whenever there is one', () => {
    for (const zones of clusters) {
      for (const why of schemes.flatMap((scheme) => whyUnfit(scheme, inZones(zones), 0, 5) ?? [])) {
        const named = /use (\S+), which fits/.exec(why)?.[1]
        expect(layoutsOf(parseScheme(named ?? '2+2'), zones).length > 0, why).to.equal(named !== undefined)
      }
    }
  })

  it('says what is missing', () => {
    const why = (scheme: string, ...zones: number[]) => whyUnfit(parseScheme(scheme), inZones(zones), 0, 5)
    expect(why('4+2', 5)).to.equal(
      'it needs 6 disks, at most 2 in one machine, and the cluster has 5 that count: add 1 disk to machines that have fewer than 2, or use 3+2, which fits',
    )
    expect(why('4+2', 5, 5)).to.equal(
      'a stripe has 6 chunks, at most 2 in a zone, and the 2 zones can take only 4: add 2 nodes, so that there are 3 zones or more, or use 2+2, which fits',
    )
    expect(why('4+2', 4, 4, 1)).to.include('add 1 disk to zones that have fewer than 2, or use 3+2')
    expect(why('6+3', 3, 3, 2)).to.include('use 5+3')
    expect(why('2+2')).to.include('the cluster has 0: add 4 nodes; no scheme fits this cluster')
  })

  it('refuses a scatter width on any cluster', () => {
    expect(whyUnfit(parseScheme('4+2'), inZones([4, 4, 4]), 4, 5)).to.include('--scatter-width 4')
  })

  it('compares with three replicas', () => {
    expect(toleranceOf({ ...parseScheme('4+2'), unit: 'node' }, inZones([3, 2, 2]))).to.deep.equal({
      nodes: 7,
      zones: 3,
      machines: 7,
      survivesMachines: 2,
      survives: { nodes: 2, zone: true, zoneAndNode: false },
      replicasSurvive: { nodes: 2, zone: true, zoneAndNode: true },
      spareNodes: 1,
      canRebuild: false,
      spacePerByte: 1.5,
    })
    const replicas = (...zones: number[]) =>
      toleranceOf({ ...parseScheme('2+2'), unit: 'node' }, inZones(zones)).replicasSurvive
    expect(replicas(2, 2)).to.deep.equal({ nodes: 2, zone: true, zoneAndNode: false })
    expect(replicas(4)).to.deep.equal({ nodes: 2, zone: false, zoneAndNode: false })
  })
})
