/**
 * Adds a CPU check to a Linux x86-64 executable. Bun rejects a CPU that does not report SSE4.2, but on a CPU
 * that also lacks POPCNT, such as QEMU's default, it dies of SIGILL before it gets that far. No JavaScript
 * can explain that, so a few instructions run before Bun's entry point. They test the same CPUID bit as Bun,
 * and so reject no host that Bun accepts.
 * @see elf(5), and CPUID in volume 2 of Intel's Software Developer's Manual.
 */

/** The extensions that the runtime uses, with their bits in ECX of CPUID leaf 1. */
const featureBits = { SSE3: 0, SSSE3: 9, "SSE4.1": 19, "SSE4.2": 20, POPCNT: 23 };

const cause = "etclite cannot run on this CPU, which lacks these x86-64-v2 features:";
const remedy = `
In a virtual machine (Proxmox, libvirt, QEMU), change the CPU type from qemu64 or kvm64 to host or x86-64-v2, and power it off and on.
On older hardware, run etclite's npm package on Node.
`;

const pageBytes = 0x1000;
/** Offsets in the ELF header. */
const [entryAt, tableAt, headerCountAt] = [24, 32, 56];
const segmentHeaderBytes = 56;
const [nullType, loadType, noteType] = [0, 1, 4];
const readAndExecute = 5;

/**
 * Returns a copy of `executable` that exits with status 1 and an explanation on a CPU without SSE4.2.
 * @throws Error if the file has an unexpected layout.
 */
export function withCpuCheck(executable: Buffer): Buffer {
  const headers = segmentHeadersOf(executable);
  const loads = headers.filter((at) => executable.readUInt32LE(at) === loadType);
  const lastLoad = loads.at(-1)!;
  const endAddress = readOffset(executable, lastLoad + 16) + readOffset(executable, lastLoad + 40);

  // The table cannot grow, so the code takes an empty header, or else that of the smallest note, which is not
  // needed at run time.
  const spare = headers
    .filter((at) => at > lastLoad && [nullType, noteType].includes(executable.readUInt32LE(at)))
    .toSorted((a, b) => readOffset(executable, a + 32) - readOffset(executable, b + 32))[0];
  if (spare === undefined) throw new Error("the executable has no spare ELF header for the CPU check");

  const [offset, address] = [roundUpToPage(executable.length), roundUpToPage(endAddress)];
  const code = checkCode(readOffset(executable, entryAt) - address);
  const file = Buffer.concat([executable, Buffer.alloc(offset - executable.length), code]);

  file.writeUInt32LE(loadType, spare);
  file.writeUInt32LE(readAndExecute, spare + 4);
  // The file offset, the virtual and physical addresses, the sizes in the file and in memory, and the
  // alignment.
  for (const [index, field] of [offset, address, address, code.length, code.length, pageBytes].entries())
    file.writeBigUInt64LE(BigInt(field), spare + 8 + 8 * index);
  file.writeBigUInt64LE(BigInt(address), entryAt);
  return file;
}

/**
 * Returns position-independent code. `entryDistance` is the address of the original entry point minus that of
 * the code.
 */
function checkCode(entryDistance: number): Buffer {
  const readFeatures = [
    0x52, // push rdx; the dynamic loader passes an argument in it
    ...[0xb8, ...int32(1)], // mov eax, 1
    ...[0x0f, 0xa2], // cpuid
    ...[0x89, 0xcb], // mov ebx, ecx
    0x5a, // pop rdx
  ];
  const explainAndExit = [
    ...print(cause),
    ...Object.entries(featureBits).flatMap(([name, bit]) => ifMissing(bit, print(` ${name}`))),
    ...print(remedy),
    ...systemCall(60, 1), // exit(1)
  ];
  const check = [...readFeatures, ...ifMissing(featureBits["SSE4.2"], explainAndExit)];

  const jumpBytes = 5;
  return Buffer.from([...check, 0xe9, ...int32(entryDistance - check.length - jumpBytes)]); // jmp entry
}

const ifMissing = (bit: number, code: readonly number[]): number[] => [
  ...[0x0f, 0xba, 0xe3, bit], // bt ebx, bit
  ...[0x0f, 0x82, ...int32(code.length)], // jc past the code
  ...code,
];

/** Writes ASCII text to stderr. */
const print = (text: string): number[] => [
  ...[0xe8, ...int32(text.length)], // call past the text, which pushes its address
  ...Buffer.from(text),
  0x5e, // pop rsi
  ...[0xba, ...int32(text.length)], // mov edx, length
  ...systemCall(1, 2), // write(2, rsi, edx)
];

const systemCall = (number: number, firstArgument: number): number[] => [
  ...[0xbf, ...int32(firstArgument)], // mov edi, firstArgument
  ...[0xb8, ...int32(number)], // mov eax, number
  ...[0x0f, 0x05], // syscall
];

function int32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32LE(value);
  return bytes;
}

/** Returns the file offsets of the headers that describe the segments. */
function segmentHeadersOf(file: Buffer): number[] {
  const isElf = file.toString("latin1", 0, 4) === "\x7fELF";
  const isX64 = isElf && file.readUInt16LE(18) === 62;
  if (!isX64) throw new Error("the executable is not an ELF file for x86-64");

  const table = readOffset(file, tableAt);
  return Array.from({ length: file.readUInt16LE(headerCountAt) }, (_, n) => table + n * segmentHeaderBytes);
}

const readOffset = (file: Buffer, at: number): number => Number(file.readBigUInt64LE(at));
const roundUpToPage = (bytes: number): number => Math.ceil(bytes / pageBytes) * pageBytes;
