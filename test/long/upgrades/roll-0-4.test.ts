/** `upgrade --roll` on a server and a storage machine that release 0.4 has created. The tests run in order. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { newestVersion } from '../../../src/model/version.ts'
import { cliPath, spawnCli, until } from '../../support/processes.ts'
import { release040 } from '../../support/released.ts'
import { type TestMachine, testMachines, untilReady } from '../../support/server/machines.ts'
import { installRelease, LaunchedServer } from '../../support/server/releases.ts'

describe('long: a rolling upgrade of a small cluster at version 4', function () {
  this.timeout(400_000)
  const units: LaunchedServer[] = []
  after(() => Promise.all(units.map((unit) => unit.stop())))
  const machine = testMachines()
  let [a, b] = [] as unknown as [TestMachine, TestMachine]

  async function refusal(flags: string): Promise<string> {
    const { code, stderr } = await a.cli(`upgrade ${flags}`)
    expect(code, stderr).to.equal(4)
    return stderr
  }

  async function launch(one: TestMachine, tree: string): Promise<void> {
    await one.stop()
    units.push(new LaunchedServer(one, () => machine.path(tree)))
    await untilReady(one.running)
  }

  before(async () => {
    ;[a, b] = [machine('a'), machine('b')]
    for (const one of [a, b]) one.build = (await release040()).cli
    await a.start(['--init'])
    writeFileSync(machine.path('token'), await a.ok('token create --role storage'))
    await b.start(a.joinFlags(machine.path('token')))
    installRelease(machine.path('releases/1.0.0'), '1.0.0', { clusterVersion: 4 })
    installRelease(machine.path('npm/holdfast'), '1.0.0')
  })

  it('refuses servers of 0.4, and one in the foreground (roll rule 4)', async () => {
    expect(await refusal('--roll --yes')).to.include('release 0.4 runs on the leader')
    await launch(a, 'releases/1.0.0')
    expect(await refusal('--roll --yes')).to.include('release 0.4 runs on b')
    await b.stop()
    b.build = cliPath
    await b.start()
    expect(await refusal('--roll --restart --yes')).to.include('on b, nothing may start the server again')
  })

  it('needs --yes for the outage and for npm, and leaves the cluster version (roll rule 6)', async () => {
    await launch(b, 'npm/holdfast')
    installRelease(machine.path('releases/1.1.0'), '1.1.0')
    expect(await refusal('--roll --yes')).to.include('on b, release 1.1.0 is not installed')
    expect(await refusal('--yes')).to.include('machine a would start release 1.0.0')
    const manifest = machine.path('npm/holdfast/package.json')
    writeFileSync(manifest, readFileSync(manifest, 'utf8').replace('"1.0.0"', '"1.1.0"'))
    expect(await refusal('--roll')).to.match(/the cluster would stop.*b cannot go back.*--yes/)
    const output = await a.ok('upgrade --roll --yes')
    process.stdout.write(output)
    expect(output).to.match(/^b +1\.0\.0 +1\.1\.0 +done\na +1\.0\.0 +1\.1\.0 +done$/m)
    expect(await a.ok('upgrade')).to.include('version 4 is active')
  })

  it('goes back to no release that the raised version excludes, and takes a choice while it is down', async () => {
    const cli = machine.path('releases/1.1.0/dist/src/main/cli.js')
    const use = (release: string) => spawnCli(['upgrade', '--use', release, '--dir', a.dir], { cli }).ended
    await a.ok('upgrade --yes')
    expect(await refusal('--roll --to 1.0.0 --yes')).to.include(
      `cannot run the active cluster version ${newestVersion}`,
    )
    expect((await use('1.0.0')).stderr).to.include(`cannot run the active cluster version ${newestVersion}`)
    expect((await use('1.2.0')).stderr).to.include('is not installed')
    await units[0]?.stop()
    installRelease(machine.path('releases/1.2.0'), '1.2.0')
    expect((await use('1.2.0')).code).to.equal(0)
    expect(readFileSync(join(a.dir, 'release'), 'utf8')).to.equal('1.2.0\n1.1.0\n')
    await launch(a, 'releases/1.1.0')
    await until('it runs the release', async () => /^a +1\.2\.0 /m.test(await a.ok('upgrade')))
  })
})
