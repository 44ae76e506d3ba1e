/**
 * Real nodes export exactly the metrics and labels of src/model/metrics.ts, following the Prometheus conventions. If
 * Prometheus is installed, it must answer every query of the dashboards and alerts.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import { type MetricName, metricTable } from '../../src/model/metrics.ts'
import type { TestCluster } from '../support/cluster.ts'
import { stopUp } from '../support/local-cluster.ts'
import { freePort, type Running, runCommand, spawnCli, until } from '../support/processes.ts'
import { requires } from '../support/requires.ts'
import { sharedCluster } from '../support/shared-cluster.ts'

const httpOf = (listen: string): string => listen.replace(/\d+$/, (port) => String(Number(port) + 1000))

describe('metrics of real nodes', () => {
  let cluster: TestCluster
  let gateway: Running | undefined
  const services: Running[] = []
  /** Listen addresses of the nodes and the gateway. The replicator's is chosen to fit `httpOf`. */
  let listens: string[]

  before(async () => {
    cluster = await sharedCluster()
    await cluster.ok(['mb', 'bucket'])
    await cluster.ok(['put', '-', 'bucket/key'], 'some bytes')
    await cluster.ok(['get', 'bucket/key', '-'])
    const store = await cluster.connect()
    const job = { kind: 'replication', name: 'bucket', bucket: 'bucket', target: 'far/bucket' } as const
    await store.admin.jobs.create({ ...job, spec: '{}', state: '{}', flows: [] })
    await store.close()
    const s3 = `127.0.0.1:${await freePort()}`
    gateway = spawnCli(['s3', '--meta', cluster.meta.join(','), '--listen', s3])
    await until('the gateway refuses a request', async () => (await fetch(`http://${s3}/bucket/key`)).status === 403)
    const others: string[] = []
    for (const words of [['replicator'], ['nbd', '--listen', '127.0.0.1:0'], ['console', '--port', '0']]) {
      const other = `127.0.0.1:${await freePort()}`
      others.push(other)
      services.push(spawnCli([...words, '--meta', cluster.meta.join(','), '--admin-port', httpOf(other)]))
      await until(`${words[0]} is ready`, async () => (await fetch(`http://${httpOf(other)}/readyz`)).ok)
    }
    listens = [...cluster.nodes.map(({ listen }) => listen), ...others, s3]
  })

  after(async () => {
    await Promise.all([gateway, ...services].map(stopUp))
  })

  const pages = async (): Promise<string[]> =>
    await Promise.all(listens.map(async (listen) => await (await fetch(`http://${httpOf(listen)}/metrics`)).text()))

  it('match the metric table in names and labels', async () => {
    const named = new Set<string>()
    for (const page of await pages()) {
      for (const [, name = ''] of page.matchAll(/^# TYPE (\w+) /gm)) named.add(name)
      for (const [, series = '', labels = ''] of page.matchAll(/^(\w+)(?:\{(.*)\})? \S+$/gm)) {
        const name = series in metricTable ? series : series.replace(/_(?:bucket|sum|count)$/, '')
        const found = [...labels.matchAll(/(\w+)="/g)].flatMap(([, label]) => (label === 'le' ? [] : label))
        expect(found, series).to.have.members([...metricTable[name as MetricName].labels])
      }
    }
    expect([...named].sort()).to.deep.equal(Object.keys(metricTable).sort())
  })

  requires('promtool', 'prometheus').it('keep to the conventions that promtool checks', async () => {
    for (const page of await pages()) {
      const path = join(cluster.directory, 'page')
      await writeFile(path, page)
      const checked = await runCommand('sh', ['-c', `promtool check metrics < '${path}'`])
      expect(checked.code, checked.output).to.equal(0)
      expect(checked.output).to.equal('')
    }
  })

  requires('promtool', 'prometheus').it('answer every dashboard and alert query in a real Prometheus', async () => {
    const address = `127.0.0.1:${await freePort()}`
    const prometheus = await startPrometheus(cluster.directory, listens, address)
    const ask = async (query: string): Promise<readonly unknown[]> => {
      const answer = await fetch(`http://${address}/api/v1/query?${new URLSearchParams({ query }).toString()}`)
      const { data, error } = (await answer.json()) as { data?: { result: unknown[] }; error?: string }
      if (data === undefined) throw new Error(`${query}: ${error}`)
      return data.result
    }
    try {
      await until('two scrapes of every node', async () => {
        const scraped = await ask('count_over_time(up{job="test"}[1m]) > 1 and up{job="test"} == 1')
        return scraped.length === listens.length
      })
      await until('the gateway has traffic', async () => {
        await (await fetch(`http://${listens.at(-1)}/bucket/key`)).text()
        return (await ask('rate(holdfast_s3_errors_total[1m]) > 0')).length > 0
      })
      const silent: string[] = []
      for (const { title, expr } of await panelQueries()) {
        const asked = expr.replaceAll('$__rate_interval', '1m').replaceAll('$__range', '1h').replaceAll('$job', 'test')
        // No download breaks in this test.
        if ((await ask(asked)).length === 0 && !expr.includes('broken_responses')) silent.push(title)
      }
      // These panels are empty for a healthy, idle cluster.
      const quiet = [
        'Unhealthy disks',
        'Time remaining',
        'Failed calls',
        'Client errors',
        'Call latency',
        'Blocked, by reason',
      ]
      expect(silent.filter((title) => !quiet.includes(title))).to.deep.equal([])
      await until('the rules were looked at', async () => {
        const rules = await (await fetch(`http://${address}/api/v1/rules`)).text()
        expect(rules).to.not.include('"health":"err"')
        return !rules.includes('"health":"unknown"')
      })
      expect(await ask('ALERTS{alertstate="firing"}')).to.deep.equal([])
    } finally {
      await new Promise((done) => {
        prometheus.once('exit', done)
        prometheus.kill('SIGKILL')
      })
    }
  })
})

/** Starts Prometheus with this repository's alerts, scraping all nodes. */
async function startPrometheus(parent: string, listens: readonly string[], address: string): Promise<ChildProcess> {
  const directory = join(parent, 'prometheus')
  await mkdir(directory)
  const config = {
    global: { scrape_interval: '1s', evaluation_interval: '1s' },
    rule_files: [resolve('deploy/alerts.yml')],
    scrape_configs: [{ job_name: 'test', static_configs: [{ targets: listens.map(httpOf) }] }],
  }
  const path = join(directory, 'prometheus.yml')
  await writeFile(path, JSON.stringify(config))
  const data = join(directory, 'data')
  const flags = [`--config.file=${path}`, `--storage.tsdb.path=${data}`, `--web.listen-address=${address}`]
  const child = spawn('prometheus', flags, { stdio: 'ignore' })
  await until('Prometheus is ready', async () => (await fetch(`http://${address}/-/ready`)).ok)
  return child
}

async function panelQueries(): Promise<{ readonly title: string; readonly expr: string }[]> {
  const directory = 'deploy/grafana/dashboards'
  const found = []
  for (const file of await readdir(directory)) {
    const { panels } = JSON.parse(await readFile(join(directory, file), 'utf8')) as {
      panels: { title: string; targets: { expr: string }[] }[]
    }
    for (const { title, targets } of panels) for (const { expr } of targets) found.push({ title, expr })
  }
  return found
}
