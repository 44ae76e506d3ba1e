// Replaces outdated meta and storage pods, and never stops one while another is down. It is ready while no pod is outdated.
//
// Kubernetes cannot do this. With the policy Parallel, it ignores pods with lower ordinals, and before 1.34 also
// minReadySeconds. With OrderedReady, it would create no further pod while the first one waits for a majority.
//
// Arguments: the directory of the API credentials, the namespace, the release, and its StatefulSets.
const { readFileSync } = require('node:fs')
const { createServer } = require('node:http')
const { request } = require('node:https')
const { text } = require('node:stream/consumers')
const { setTimeout: sleep } = require('node:timers/promises')

const [credentials, namespace, release, ...setNames] = process.argv.slice(1)
const podsPath = `/api/v1/namespaces/${namespace}/pods`
const upToDate = 'all pods are up to date'

async function call(method, path, body) {
  const token = readFileSync(`${credentials}/token`, 'utf8').trim()
  const options = {
    host: process.env.KUBERNETES_SERVICE_HOST,
    port: process.env.KUBERNETES_SERVICE_PORT,
    method,
    path,
    ca: readFileSync(`${credentials}/ca.crt`),
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
    signal: AbortSignal.timeout(10_000),
  }
  const response = await new Promise((resolve, reject) => {
    request(options, resolve).on('error', reject).end(JSON.stringify(body))
  })
  const answer = await text(response)
  if (response.statusCode >= 300) throw new Error(`${method} ${path} answered ${response.statusCode}: ${answer}`)
  return JSON.parse(answer)
}

/** Below the partition, Kubernetes creates pods from `currentRevision`. This makes the newest revision the current one. */
async function promoteRevision(name) {
  const path = `/apis/apps/v1/namespaces/${namespace}/statefulsets/${name}/status`
  const set = await call('GET', path)
  const { status, metadata } = set
  if (status.observedGeneration !== metadata.generation) throw new Error(`Kubernetes has not processed ${name} yet`)
  if (status.currentRevision === status.updateRevision) return set
  return call('PUT', path, { ...set, status: { ...status, currentRevision: status.updateRevision } })
}

/** One entry for each pod that the StatefulSet should have. A terminating pod counts as missing. */
function membersOf(set, pods) {
  return Array.from({ length: set.spec.replicas }, (_, ordinal) => {
    const name = `${set.metadata.name}-${ordinal}`
    const pod = pods.find(({ metadata }) => metadata.name === name && !metadata.deletionTimestamp)
    const ready = pod?.status.conditions?.find(({ type, status }) => type === 'Ready' && status === 'True')
    const readySeconds = (Date.now() - Date.parse(ready?.lastTransitionTime)) / 1000
    return {
      set,
      name,
      ordinal,
      metadata: pod?.metadata,
      isOutdated: pod !== undefined && pod.metadata.labels['controller-revision-hash'] !== set.status.updateRevision,
      isRunning: ready !== undefined || pod?.status.containerStatuses?.some(({ state }) => state.running),
      isReady: ready !== undefined,
      isAvailable: readySeconds >= (set.spec.minReadySeconds ?? 0),
    }
  })
}

/** Replaces at most one pod, and returns the state of the update. */
async function step() {
  const sets = await Promise.all(setNames.map(promoteRevision))
  const { items } = await call('GET', `${podsPath}?labelSelector=app.kubernetes.io/instance%3D${release}`)
  const members = sets.flatMap((set) => membersOf(set, items)).sort((a, b) => b.ordinal - a.ordinal)
  const outdated = members.filter(({ isOutdated }) => isOutdated)
  // The choice does not depend on the time, so two updaters that see the same pods choose the same one.
  const next = outdated.find((one) => !one.isRunning) ?? outdated.find((one) => !one.isReady) ?? outdated[0]
  if (next === undefined) return upToDate
  const awaited = members.filter((one) => one !== next && !(one.set === next.set ? one.isAvailable : one.isReady))
  // Replacing a pod that does not run stops nothing, and repairs an update with a wrong image or option.
  if (next.isRunning && awaited.length > 0) return `${next.name} waits for ${awaited.map(({ name }) => name).join(', ')}`
  // Unlike a delete, an eviction obeys the disruption budget, which a drain of a machine may have just used.
  const { name, uid, resourceVersion } = next.metadata
  await call('POST', `${podsPath}/${name}/eviction`, {
    apiVersion: 'policy/v1',
    kind: 'Eviction',
    metadata: { name },
    deleteOptions: { preconditions: { uid, resourceVersion } },
  })
  return `replacing ${name}`
}

async function main() {
  let state = 'starting'
  const server = createServer((_, response) => response.writeHead(state === upToDate ? 200 : 503).end(state))
  server.listen(process.env.PORT, process.env.HOST)
  // Process 1 has no default action for a signal.
  process.on('SIGTERM', () => process.exit(0))
  for (;;) {
    const before = state
    state = await step().catch((error) => `will try again: ${error.message}`)
    if (state !== before) console.log(state)
    await sleep(state === upToDate ? 5000 : 1000)
  }
}

void main()
