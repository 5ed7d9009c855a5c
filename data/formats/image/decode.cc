#include "data/formats/image/decode.h"

#include <csetjmp>
#include <cstdio>
#include <cstring>
#include <utility>
#include <vector>

// libjpeg's header needs the declarations of <cstdio>.
#include <jpeglib.h>
#include <png.h>

// After jpeglib.h, whose version decides how the messages are numbered.
#include <jerror.h>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace starling {
namespace {

constexpr absl::string_view kJpeg = "\xff\xd8\xff", kPng = "\x89PNG\r\n\x1a\n";

absl::Status BrokenImage(const std::string& path, absl::string_view what) {
  return absl::DataLossError(absl::StrCat(path, " ", what));
}

absl::Status TooLarge(const std::string& path, int64_t width, int64_t height) {
  return BrokenImage(path, absl::StrCat("claims ", width, " x ", height, " pixels; at most ",
                                        kMostPixels, " are read"));
}

// libjpeg reports errors by calling a function that must not return. That function jumps back to
// `escape`. So the functions in between must not have variables with destructors. What they need is
// kept here.
struct JpegReader {
  jpeg_decompress_struct info;
  jpeg_error_mgr errors;
  std::jmp_buf escape;
  char message[JMSG_LENGTH_MAX];
  absl::string_view bytes;
  Image image;
  std::vector<uint8_t> row;  // of four colours
};

// libpng reports errors in the same way as libjpeg.
struct PngReader {
  png_structp png;
  png_infop info;
  std::jmp_buf escape;
  char message[256];
  absl::string_view bytes;  // what is not yet read
  Image image;
};

// Returns false if `step` has failed. `message` then says why.
template <typename Reader>
bool Succeeds(Reader* reader, void (*step)(Reader*)) {
  if (setjmp(reader->escape) != 0) return false;
  step(reader);
  return true;
}

void Escape(j_common_ptr info) {
  auto* reader = static_cast<JpegReader*>(info->client_data);
  info->err->format_message(info, reader->message);
  std::longjmp(reader->escape, 1);
}

// A warning counts as an error if a part of the picture is lost.
void OnMessage(j_common_ptr info, int level) {
  if (level >= 0) return;
  switch (info->err->msg_code) {
    case JWRN_BOGUS_PROGRESSION:
    case JWRN_HIT_MARKER:
    case JWRN_HUFF_BAD_CODE:
    case JWRN_JPEG_EOF:
    case JWRN_MUST_RESYNC:
      Escape(info);
  }
}

void ReadHeader(JpegReader* reader) {
  jpeg_decompress_struct& info = reader->info;
  jpeg_create_decompress(&info);
  jpeg_mem_src(&info, reinterpret_cast<const unsigned char*>(reader->bytes.data()),
               reader->bytes.size());
  jpeg_read_header(&info, TRUE);
  const bool four = info.jpeg_color_space == JCS_CMYK || info.jpeg_color_space == JCS_YCCK;
  info.out_color_space = four ? JCS_CMYK : JCS_RGB;
  reader->image.width = info.image_width;
  reader->image.height = info.image_height;
}

void ReadPixels(JpegReader* reader) {
  jpeg_decompress_struct& info = reader->info;
  uint8_t* to = reader->image.pixels.data();
  jpeg_start_decompress(&info);
  while (info.output_scanline < info.output_height) {
    uint8_t* row = info.out_color_space == JCS_RGB ? to : reader->row.data();
    jpeg_read_scanlines(&info, &row, 1);
    if (info.out_color_space == JCS_RGB) {
      to += 3 * static_cast<size_t>(info.output_width);
      continue;
    }
    // Ink c of a colour with black k leaves (255 - c) (255 - k) / 255 of the light. Files hold
    // 255 - ink, as Adobe writes them, and Pillow takes that for granted.
    for (unsigned x = 0; x < info.output_width; ++x, row += 4) {
      for (int colour = 0; colour < 3; ++colour) {
        *to++ = static_cast<uint8_t>((row[colour] * row[3] + 127) / 255);
      }
    }
  }
  jpeg_finish_decompress(&info);
}

absl::StatusOr<Image> DecodeJpeg(const std::string& path, absl::string_view bytes) {
  JpegReader reader = {};
  reader.info.err = jpeg_std_error(&reader.errors);
  reader.info.client_data = &reader;
  reader.errors.error_exit = Escape;
  reader.errors.emit_message = OnMessage;
  reader.bytes = bytes;
  Image& image = reader.image;
  bool complete = Succeeds(&reader, ReadHeader);
  const bool too_large = image.width * image.height > kMostPixels;
  if (complete && !too_large) {
    image.pixels.resize(3 * image.width * image.height);
    reader.row.resize(4 * image.width);
    complete = Succeeds(&reader, ReadPixels);
  }
  jpeg_destroy_decompress(&reader.info);
  if (too_large) return TooLarge(path, image.width, image.height);
  if (!complete) return BrokenImage(path, absl::StrCat("is a broken JPEG file: ", reader.message));
  return std::move(image);
}

void EscapePng(png_structp png, png_const_charp message) {
  auto* reader = static_cast<PngReader*>(png_get_error_ptr(png));
  std::snprintf(reader->message, sizeof(reader->message), "%s", message);
  std::longjmp(reader->escape, 1);
}

void IgnorePngWarning(png_structp, png_const_charp) {}

void GivePngBytes(png_structp png, png_bytep to, size_t count) {
  absl::string_view& bytes = static_cast<PngReader*>(png_get_io_ptr(png))->bytes;
  if (count > bytes.size()) png_error(png, "Premature end of PNG file");
  std::memcpy(to, bytes.data(), count);
  bytes.remove_prefix(count);
}

// Asks for the levels that the file holds. Chunks that describe colours, such as gAMA and iCCP, are
// passed over as Pillow does, so that images look to a model as they do in PyTorch.
void ReadPngHeader(PngReader* reader) {
  png_structp png = reader->png;
  png_set_read_fn(png, reader, GivePngBytes);
  png_set_keep_unknown_chunks(png, PNG_HANDLE_CHUNK_NEVER, /*chunk_list=*/nullptr, /*all=*/-1);
  png_read_info(png, reader->info);
  reader->image.width = png_get_image_width(png, reader->info);
  reader->image.height = png_get_image_height(png, reader->info);
  png_set_expand(png);  // palettes, and fewer than 8 bits
  png_set_strip_16(png);
  png_set_strip_alpha(png);
  png_set_gray_to_rgb(png);
}

void ReadPngPixels(PngReader* reader) {
  Image& image = reader->image;
  int passes = png_set_interlace_handling(reader->png);
  png_read_update_info(reader->png, reader->info);
  for (; passes > 0; --passes) {
    for (int64_t row = 0; row < image.height; ++row) {
      png_read_row(reader->png, &image.pixels[3 * row * image.width], /*display_row=*/nullptr);
    }
  }
}

absl::StatusOr<Image> DecodePng(const std::string& path, absl::string_view bytes) {
  PngReader reader = {};
  reader.bytes = bytes;
  reader.png = png_create_read_struct(PNG_LIBPNG_VER_STRING, &reader, EscapePng, IgnorePngWarning);
  reader.info = png_create_info_struct(reader.png);
  Image& image = reader.image;
  bool complete = Succeeds(&reader, ReadPngHeader);
  const bool too_large = image.width * image.height > kMostPixels;
  if (complete && !too_large) {
    image.pixels.resize(3 * image.width * image.height);
    complete = Succeeds(&reader, ReadPngPixels);
  }
  png_destroy_read_struct(&reader.png, &reader.info, /*end_info=*/nullptr);
  if (too_large) return TooLarge(path, image.width, image.height);
  if (!complete) return BrokenImage(path, absl::StrCat("is a broken PNG file: ", reader.message));
  return std::move(image);
}

}  // namespace

absl::StatusOr<Image> DecodeImage(const std::string& path, absl::string_view bytes) {
  if (absl::StartsWith(bytes, kJpeg)) return DecodeJpeg(path, bytes);
  if (absl::StartsWith(bytes, kPng)) return DecodePng(path, bytes);
  return BrokenImage(path,
                     "is neither a JPEG nor a PNG file; convert it to one of them, or delete it");
}

bool IsJpegOrPng(absl::string_view bytes) {
  return absl::StartsWith(bytes, kJpeg) || absl::StartsWith(bytes, kPng);
}

}  // namespace starling
