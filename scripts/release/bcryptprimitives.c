/* Stub for a Windows DLL that Debian's Wine (8.0) lacks, with the one function that Bun executables need. */
#include <windows.h>
#include <ntsecapi.h>

__declspec(dllexport) BOOL WINAPI ProcessPrng(PBYTE into, SIZE_T length) {
  return RtlGenRandom(into, (ULONG)length);
}
