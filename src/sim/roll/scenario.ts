/** Rolling upgrades with good and broken releases, interruptions and further failures (docs/RULES.md, roll rules). */

import { isStoreError } from '../../model/errors.ts'
import { rollLimits } from '../../model/releases/release.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import { createClient } from '../../sdk/client.ts'
import type { RollReport } from '../../sdk/releases/types.ts'
import { AlertSite } from '../alerts/site.ts'
import { killProcess } from '../cluster/context.ts'
import type { SimOptions, SimResult } from '../cluster/outcome.ts'
import { bystander } from '../cluster/run.ts'
import { releaseFaults } from '../recovery/launcher.ts'
import type { SimServer } from '../recovery/server.ts'
import { demand, newRelease, oldRelease, RollSite, waitMs } from './site.ts'

type Script = (rolls: RollSite, site: AlertSite) => Promise<unknown>

function expectWentBack(report: RollReport, { name, launcher, isReady }: SimServer): void {
  const results = report.machines.map(({ machine, result }) => (machine === name ? `[${result}]` : result)).join(' ')
  const isBack = isReady && launcher.running === oldRelease && report.failure !== null
  demand(isBack && /^(done )*\[went-back]( not-started)*$/.test(results), `that ${name} went back`, report)
}

const goodRelease: Script = async (rolls, site) => {
  await rolls.underLoad(async () => {
    const report = await rolls.expectDone()
    demand(report.backup !== null && report.client?.failed === 0, 'a backup and no failed request', report)
  })
  await site.expectSilence(90_000)
}

function brokenRelease(fault: (typeof releaseFaults)[number]): Script {
  return (rolls, site) =>
    rolls.underLoad(async () => {
      const server = site.random.pick(site.servers)
      server.launcher.faults.set(newRelease, fault)
      expectWentBack(await rolls.roll(), server)
      await rolls.expectDone(rolls.roll({ to: oldRelease }), oldRelease)
    })
}

const lostCommand: Script = (rolls, site) =>
  rolls.underLoad(async () => {
    const host = bystander('ssh')
    const { admin } = createClient(site.env(host), { meta: site.servers.map(({ address }) => address) })
    admin.releases.roll({ waitMs }).catch(() => undefined)
    await site.sleep(site.random.between(4000, 40_000))
    killProcess(host, site.net)
    host.paused = true
    await site.sleep(rollLimits.leaseMs + 5000)
    await rolls.expectActive()
    await rolls.expectDone()
  })

const interruption: Script = (rolls, site) =>
  rolls.underLoad(async () => {
    await rolls.expectRefusal(/not done within/, rolls.roll({ timeoutMs: site.random.between(2000, 35_000) }))
    await rolls.expectDone()
  })

const twoRolls: Script = (rolls, site) =>
  rolls.underLoad(async () => {
    const first = rolls.roll()
    for (let round = 0; round < 3; round++) {
      await site.sleep(site.random.between(500, 8000))
      // The chosen member may be restarting.
      await site
        .withStore(({ admin }) => admin.meta.transfer())
        .catch((error: unknown) => isStoreError(error) || site.fail(error))
      await rolls.expectRefusal(/another rolling upgrade/, rolls.roll({ restart: true }))
    }
    await rolls.expectDone(first)
  })

const secondFailure: Script = async (rolls, site) => {
  const rolling = rolls.roll()
  const first = await rolls.untilTrial()
  await site.random.pick(site.servers.filter((one) => one !== first)).end('power cut')
  const report = await rolling
  const results = report.machines.map(({ result }) => result).join(' ')
  demand(report.failure !== null && /^done( not-started)+$/.test(results), 'no further restart', report)
  await site.startAll()
  await rolls.expectDone()
}

const powerCut: Script = async (rolls, site) => {
  const rolling = rolls.roll()
  const server = await rolls.untilTrial()
  await site.sleep(site.random.between(0, 8000))
  await server.end('power cut')
  await site.startAll()
  expectWentBack(await rolling, server)
  await rolls.expectDone()
}

const wrongClocks: Script = async (rolls, site) => {
  const rolling = rolls.roll()
  const { mainProcess } = await rolls.untilTrial()
  if (mainProcess !== undefined) mainProcess.wallOffsetMs = site.random.pick([-1, 1]) * 3_600_000
  await rolls.expectDone(rolling)
}

const fewMachines: Script = async (rolls, site) => {
  await rolls.expectRefusal(/the cluster would stop.*--yes/, rolls.roll())
  const server = site.random.pick(site.servers)
  server.launcher.faults.set(newRelease, site.random.pick(releaseFaults))
  expectWentBack(await rolls.roll({ force: true }), server)
  server.launcher.faults.clear()
  await rolls.expectDone(rolls.roll({ force: true }))
}

const plainRestart: Script = async (rolls, site) => {
  const before = site.servers.map(({ mainProcess }) => mainProcess)
  await rolls.underLoad(() => rolls.expectDone(rolls.roll({ restart: true }), oldRelease))
  const kept = site.servers.flatMap(({ name, mainProcess }) => (before.includes(mainProcess) ? name : []))
  demand(kept.length === 0, 'a restart of each machine', kept)
  await site.expectSilence(60_000)
}

/** A title, the number of machines and a script. Consecutive seeds cover them all. */
const scripts: readonly (readonly [string, number, Script])[] = [
  ['two machines', 2, fewMachines],
  ['a good release', 3, goodRelease],
  ...releaseFaults.map((fault) => [`a release that ${fault}`, 3, brokenRelease(fault)] as const),
  ['a lost command', 3, lostCommand],
  ['two rolls and new leaders', 3, twoRolls],
  ['a second failure', 3, secondFailure],
  ['a power cut in the trial', 3, powerCut],
  ['an interruption', 3, interruption],
  ['a clock that jumps in the trial', 3, wrongClocks],
  ['one machine', 1, fewMachines],
  ['a plain restart', 4, plainRestart],
]

export function simulateRoll(options: SimOptions, crypto: Crypto): Promise<SimResult> {
  const [title, machines, script] = scripts[options.seed % scripts.length] as (typeof scripts)[number]
  return new AlertSite(options, crypto, machines, async (site) => {
    site.tell(title)
    await script(new RollSite(site), site)
  }).run()
}
