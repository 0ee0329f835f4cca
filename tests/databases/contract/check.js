// Reads {document, schemas, events: [[topic, payload]]} and says how many events fit, or what is wrong.
// If `document` is null, only the events are checked.
const tools = require("module").createRequire("/var/tmp/hare-contract/");
const Ajv = tools("ajv");
const formats = tools("ajv-formats");

async function diagnose(document) {
  const { Parser } = tools("@asyncapi/parser");
  return (await new Parser().parse(JSON.stringify(document))).diagnostics;
}

async function main() {
  const { document, schemas, events } = JSON.parse(require("fs").readFileSync(0, "utf8"));
  const diagnostics = document === null ? [] : await diagnose(document);
  const faults = diagnostics.filter(({ severity }) => severity <= 1).map(({ message, path }) => `${path.join("/")}: ${message}`);
  const ajv = formats(new Ajv.default({ allErrors: true, strict: true, allowUnionTypes: true }));
  const validators = Object.fromEntries(Object.entries(schemas).map(([topic, schema]) => [topic, ajv.compile(schema)]));
  for (const [topic, payload] of events) {
    const fits = validators[topic];
    if (!fits) faults.push(`no schema for ${topic}`);
    else if (!fits(payload)) faults.push(`${topic}: ${ajv.errorsText(fits.errors)} in ${JSON.stringify(payload)}`);
  }
  console.log(faults.length ? faults.join("\n") : `${events.length} events fit`);
}

main();
