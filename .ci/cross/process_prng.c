/* Rust's standard library imports ProcessPrng, which Windows 10 has and Wine 8 lacks. This library is installed only
 * into the Wine prefix of the tests. */
#include <windows.h>
#include <ntsecapi.h>

__declspec(dllexport) BOOL WINAPI ProcessPrng(PBYTE buffer, SIZE_T length) {
    return length <= MAXDWORD && RtlGenRandom(buffer, (ULONG)length);
}
