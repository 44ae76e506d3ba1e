// The init container of a storage node. Writes the node's zone to a configuration file of "holdfast storage".
// Arguments: that file, and the directory of the API credentials. Without the directory, the zone is in POD_ZONE.
const { readFileSync, writeFileSync } = require('node:fs')
const { get } = require('node:https')
const { text } = require('node:stream/consumers')

const [file, credentials] = process.argv.slice(1)
const { ZONE_LABEL: label, NODE_NAME: machine, POD_ZONE: podZone } = process.env

async function zoneOfMachine() {
  const request = {
    host: process.env.KUBERNETES_SERVICE_HOST,
    port: process.env.KUBERNETES_SERVICE_PORT,
    path: `/api/v1/nodes/${machine}`,
    ca: readFileSync(`${credentials}/ca.crt`),
    headers: { authorization: `Bearer ${readFileSync(`${credentials}/token`, 'utf8').trim()}` },
    signal: AbortSignal.timeout(20_000),
  }
  const response = await new Promise((resolve, reject) => get(request, resolve).on('error', reject))
  const body = await text(response)
  if (response.statusCode !== 200) throw new Error(`the API server answered ${response.statusCode}: ${body}`)
  return JSON.parse(body).metadata.labels?.[label]
}

async function main() {
  const value = credentials === undefined ? podZone : await zoneOfMachine()
  if (!value && credentials === undefined) throw new Error(`the pod has no label ${label}: set zones.source to node`)
  if (!value) throw new Error(`the machine has no label ${label}: add it, or set zones.source to none`)
  // A label value may have capitals, and a zone name may not.
  const zone = value.toLowerCase()
  writeFileSync(file, JSON.stringify({ zone }))
  console.log(`zone ${zone}`)
}

main().catch((error) => {
  console.error(`cannot find the zone of ${machine}: ${error.message}`)
  process.exitCode = 1
})
