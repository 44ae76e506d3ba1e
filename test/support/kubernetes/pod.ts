/** One pod, from its start to its deletion: init containers, the container and its probes. Nothing is restarted. */

import { setTimeout as sleep } from 'node:timers/promises'
import { runCommand } from '../processes.ts'
import type { Container, Probe } from './chart.ts'
import { RunningContainer, type Sandbox } from './container.ts'
import type { Namespace } from './network.ts'

export class Pod {
  readonly sandbox: Sandbox
  readonly address: string
  /** Whether the startup probe has passed. */
  isStarted = false
  isReady = false
  /** Why a kubelet would have restarted a container. */
  failure: string | undefined
  readonly #hub: Namespace
  readonly #container: Container
  readonly #deleted = new AbortController()
  #running: RunningContainer | undefined

  constructor(sandbox: Sandbox, address: string, hub: Namespace, onReadiness: () => void) {
    this.sandbox = sandbox
    this.address = address
    this.#hub = hub
    this.#container = sandbox.spec.containers[0]
    this.#run(onReadiness).catch((error: Error) => {
      if (!this.#deleted.signal.aborted) this.failure ??= `${error.message}\n${this.log.slice(-3000)}`
    })
  }

  get log(): string {
    return this.#running?.output ?? ''
  }

  async #run(onReadiness: () => void): Promise<void> {
    for (const container of this.sandbox.spec.initContainers ?? []) {
      this.#running = new RunningContainer(container, this.sandbox)
      if ((await this.#running.ended) !== 0) throw new Error(`the init container ${container.name} failed`)
    }
    this.#deleted.signal.throwIfAborted()
    this.#running = new RunningContainer(this.#container, this.sandbox)
    const exited = this.#running.ended.then((code) => Promise.reject(new Error(`the container exited with ${code}`)))
    await Promise.race([exited, this.#watch(onReadiness)])
  }

  async #watch(onReadiness: () => void): Promise<void> {
    const { startupProbe, livenessProbe, readinessProbe } = this.#container
    for await (const passes of this.#verdicts(startupProbe)) {
      if (!passes) throw new Error('the startup probe failed')
      break
    }
    this.isStarted = true
    const liveness = async (): Promise<void> => {
      for await (const passes of this.#verdicts(livenessProbe))
        if (!passes) throw new Error('the liveness probe failed')
    }
    const readiness = async (): Promise<void> => {
      for await (const passes of this.#verdicts(readinessProbe)) {
        if (passes === this.isReady) continue
        this.isReady = passes
        onReadiness()
      }
    }
    await Promise.all([liveness(), readiness()])
  }

  /** Yields true after each success, and false once the failures in a row reach the threshold. */
  async *#verdicts({ httpGet, periodSeconds, timeoutSeconds, failureThreshold }: Probe): AsyncGenerator<boolean> {
    const port = this.#container.ports?.find(({ name }) => name === httpGet.port)?.containerPort
    const url = `http://${this.address}:${port}${httpGet.path}`
    const curl = this.#hub.enter('curl', '-sf', '--noproxy', '*', '--max-time', String(timeoutSeconds), url)
    for (let failures = 0; ; await sleep(periodSeconds * 1000, undefined, { signal: this.#deleted.signal })) {
      failures = (await runCommand('nsenter', curl)).code === 0 ? 0 : failures + 1
      if (failures === 0 || failures >= failureThreshold) yield failures === 0
    }
  }

  /** Runs a command as "kubectl exec" does, and returns its output. Throws if it fails. */
  async exec(...command: string[]): Promise<string> {
    const running = new RunningContainer(this.#container, this.sandbox, command)
    const code = await running.ended
    if (code !== 0) throw new Error(`${command.join(' ')} exited with ${code}: ${running.output}`)
    return running.output
  }

  /** Sends SIGTERM, and SIGKILL after the grace period. Returns the exit code. */
  async stop(graceSeconds = this.sandbox.spec.terminationGracePeriodSeconds): Promise<number | undefined> {
    this.#deleted.abort()
    if (graceSeconds > 0) this.#running?.terminate()
    const timer = setTimeout(() => this.#running?.kill(), graceSeconds * 1000)
    const code = await this.#running?.ended
    clearTimeout(timer)
    return code
  }
}
